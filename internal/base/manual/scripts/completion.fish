# fish completion for PROGRAM.
function __PROGRAM_complete
    set -l words (commandline -opc)
    set -l word (commandline -ct)
    set -l flag (string match -r -- '^--[^=]*=' "$word")
    set -l value (string replace -r -- '^--[^=]*=' '' "$word")
    set -l program (string replace -r -- '^~/' "$HOME/" $words[1])
    set -l lines ($program __complete $words[2..] "$word" 2>/dev/null)
    switch "$lines[1]"
        case :files
            set lines (__fish_complete_path "$value")
        case :dirs
            set lines (__fish_complete_directories "$value")
    end
    string join \n -- "$flag"$lines
end

complete -c PROGRAM -f -a '(__PROGRAM_complete)'
