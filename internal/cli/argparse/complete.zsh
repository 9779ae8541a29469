#compdef loopx-migrate
# loopx-migrate: completion for zsh
_loopx_migrate() {
  local -a found shown open
  local line word
  while IFS= read -r line; do
    word=${line%%$'\t'*}
    if [[ $word == :files ]]; then _files; return; fi
    if [[ $word == *[:/] ]]; then open+=("$word"); else found+=("$word") shown+=("${${line/$'\t'/  }[1,COLUMNS-2]}"); fi
  done < <("${(Q)words[1]}" __complete "${(@Q)words[2,CURRENT-1]}" "${(Q)PREFIX}" 2>/dev/null)
  (( $#open )) && compadd -S '' -- "${open[@]}"
  (( $#found )) && compadd -l -d shown -- "${found[@]}"
  (( $#open + $#found ))
}
if [[ ${funcstack[1]} == _loopx-migrate ]]; then _loopx_migrate "$@" # zsh has loaded it from fpath
else
  (( $+functions[compdef] )) || { autoload -Uz compinit && compinit }
  compdef _loopx_migrate loopx-migrate
fi
