#compdef PROGRAM
# zsh completion for PROGRAM.
_PROGRAM() {
	local -a lines
	lines=(${(f)"$(${(Q)~words[1]} __complete "${(@Q)words[2,CURRENT-1]}" "${(Q)PREFIX}" 2>/dev/null)"})
	compset -P 1 '--[^=]#='
	case $lines[1] in
	:files) _files ;;
	:dirs) _files -/ ;;
	*)
		lines=("${(@)${(@)lines%$'\t'}/$'\t'/:}")
		_describe PROGRAM lines
		;;
	esac
}

if [[ $funcstack[1] == _PROGRAM ]]; then
	_PROGRAM "$@" # loaded from fpath
else
	compdef _PROGRAM PROGRAM
fi
