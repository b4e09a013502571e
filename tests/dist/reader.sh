# Helper functions that do what a guide's reader does, according to "Following the guides" in
# docs/start/secure.md. They need root, and the packaged service.

sudo() { "$@"; }

# systemctl makes up for being faster than a reader. It resets the limit on restarts, and waits
# until the broker has handled a reload.
systemctl() {
	command systemctl reset-failed rocketmqtt
	local before
	before=$(count_reloads)
	command systemctl "$@"
	has_reloaded() { [ "$(count_reloads)" -gt "$before" ]; }
	[ "$1" != reload ] || await 30 has_reloaded
}

count_reloads() { journalctl -u rocketmqtt | grep -c 'configuration reloaded' || true; }

# configure puts the settings on its standard input into service.conf, and applies them.
configure() {
	local conf=/etc/rocketmqtt/service.conf action=reload key value method
	while IFS='=' read -r key value; do
		[ -n "$value" ] || continue
		if [ "$key" = login ]; then
			# The reader keeps other guides' methods. Each guide must list file and users itself.
			for method in $(sed -n 's/^login=//p' $conf | tr , ' '); do
				[[ ,$value,file,users, == *",$method,"* ]] || value+=,$method
			done
		fi
		[[ $key == bridge.* || $key == webhook.* ]] || action=restart
		sed -i "/^$key=/d" $conf
		echo "$key=$value" >>$conf
	done
	systemctl $action rocketmqtt
}

# prints_shown COMMAND OUTPUT runs the command, and reports whether it has printed the output. A
# result that is not there yet prints nothing, and any other one fails the test.
prints_shown() {
	eval "$1" >shown.txt </dev/null || true
	[ -s shown.txt ] || return 1
	[[ $'\n'$(<shown.txt)$'\n' == *$'\n'"$2"$'\n'* ]] || fail "$1 has printed: $(<shown.txt)"
}

has_no_subscriber() { ! pgrep -f '^rocketmqtt sub'; }

# follow_transcript FILE runs the lines that begin with "$ ". The lines after a command must
# appear in its output.
follow_transcript() {
	local lines i=0 command shown deadline
	mapfile -t lines <"$1"
	while [ $i -lt ${#lines[@]} ]; do
		command=${lines[i++]#\$ } shown=
		while [ $i -lt ${#lines[@]} ] && [[ ${lines[i]} != '$ '* ]]; do shown+=${shown:+$'\n'}${lines[i++]}; done
		if [ -z "$shown" ]; then
			eval "$command" </dev/null
			continue
		fi
		deadline=$((SECONDS + 30))
		until prints_shown "$command" "$shown"; do
			[ $SECONDS -lt $deadline ] || fail "$command prints nothing"
			sleep 0.1
		done
	done
	await 30 has_no_subscriber # one in the background would compete with the next example
}

# follow_page FILE follows the page's code blocks in order. A block is only saved if it comes after
# the marker <!-- save FILE -->, and is left out after <!-- not run -->.
follow_page() {
	local line previous='' marker language example
	example=$(mktemp)
	while IFS= read -r line <&3; do
		if [[ $line != '```'* ]]; then
			previous=$line
			continue
		fi
		marker=$previous language=${line#'```'} previous=
		while IFS= read -r line <&3 && [ "$line" != '```' ]; do printf '%s\n' "$line"; done >"$example"

		case $marker:$language in
		'<!-- not run -->':*) ;;
		'<!-- save '*) install "$example" "$(cut -d' ' -f3 <<<"$marker")" ;;
		*:properties) configure <"$example" ;;
		*:console) follow_transcript "$example" ;;
		*:sh) eval "$(<"$example")" </dev/null ;;
		esac
	done 3<"$1"
}
