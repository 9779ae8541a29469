# loopx-migrate: completion for bash 3.2 and later
_loopx_migrate() {
  # bash cuts words at = and :, so they are put together again.
  local rest=$COMP_LINE blanks piece n=-1 i line
  local words=()
  for ((i = 0; i <= COMP_CWORD; i++)); do
    blanks=${rest%%[![:blank:]]*} piece=${COMP_WORDS[i]}
    rest=${rest#"$blanks"} rest=${rest#"$piece"}
    if [[ -z $blanks && $n -ge 0 ]]; then words[n]+=$piece; else words[++n]=$piece; fi
  done
  # What stands before the last cut is on the line already.
  local word=${words[n]} cut=
  [[ $word == *[=:]* ]] && cut=${word%"${word##*[=:]}"}
  COMPREPLY=()
  while IFS=$'\t' read -r line _; do
    [[ $line == :* ]] && continue
    COMPREPLY+=("${line#"$cut"}")
  done < <("${words[0]}" __complete "${words[@]:1}" 2>/dev/null)
  if [[ ${#COMPREPLY[@]} -eq 1 && ${COMPREPLY[0]} == *[:/] ]]; then compopt -o nospace 2>/dev/null; fi
}
complete -o default -F _loopx_migrate loopx-migrate
