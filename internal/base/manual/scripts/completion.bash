# bash completion for PROGRAM. It does not need the bash-completion package.
_PROGRAM() {
	local line=${COMP_LINE:0:COMP_POINT} words candidate help
	# COMP_WORDS is also split at = and :, so the line is split again. Without -r, read keeps a
	# backslash-escaped space inside its word.
	IFS=$' \t\n' read -a words <<<"$line"
	[[ $line != *[^\\][[:space:]] ]] || words+=("")
	COMPREPLY=()
	while IFS=$'\t' read -r candidate help; do
		case $candidate in
		:files) compopt -o default 2>/dev/null ;;
		:dirs) compopt -o dirnames 2>/dev/null ;;
		*) COMPREPLY+=("$candidate") ;;
		esac
	done < <("${words[0]/#\~\//$HOME/}" __complete "${words[@]:1}" 2>/dev/null)
}
complete -F _PROGRAM PROGRAM
