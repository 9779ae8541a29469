# loopx-migrate: completion for fish
function __loopx_migrate_complete
    set -l words (commandline -opc)
    set -l word (commandline -ct)
    set -l found ($words[1] __complete $words[2..-1] "$word" 2>/dev/null)
    if test "$found" = ":files"
        __fish_complete_path "$word"
    else
        printf '%s\n' $found
    end
end
complete -c loopx-migrate -f -a '(__loopx_migrate_complete)'
