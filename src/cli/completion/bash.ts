/**
 * For bash 4.4 and later, without other packages. Bash splits a word at colons and equals signs (COMP_WORDBREAKS), and keys
 * often have them. So the parts are joined again, and the part that bash keeps is removed from the answers.
 */
import type { CommandModel, OptionModel, CompletionKind } from './model.ts'

export function bashCompletion(program: CommandModel): string {
  const { commands } = program
  const options = [program, ...commands].flatMap((one) => one.options)
  const withFile = options.filter(({ value }) => value === 'files')
  const withOther = options.filter(({ value }) => value !== undefined && value !== 'files')
  return `# bash completion for hearsay
#   source <(hearsay completion bash)
# or for good: hearsay completion bash > ~/.local/share/bash-completion/completions/hearsay

_hearsay_ask() {
  "$hearsay" \${socket+"\${socket[@]}"} "$@" 2>/dev/null
}

_hearsay_keys() {
  local line=\${COMP_LINE:0:COMP_POINT}
  local typed=\${line##* } key
  local kept=\${typed%"\${typed##*[:=]}"}
  while IFS= read -r key; do
    printf -v key %q "\${key#"$kept"}"
    COMPREPLY+=("$key")
  done < <(_hearsay_ask list --limit 200 -- "$typed")
}

_hearsay_peers() {
  _hearsay_words "$(_hearsay_ask peers --json | grep -o '12D3KooW[A-Za-z0-9]*' | sort -u)"
}

_hearsay_words() {
  local IFS=$' \\n'
  COMPREPLY=($(compgen -W "$1" -- "$cur"))
}

_hearsay() {
  local hearsay=\${COMP_WORDS[0]} cur=\${COMP_WORDS[COMP_CWORD]} previous=\${COMP_WORDS[COMP_CWORD - 1]}
  local command= place=0 i word
  local -a socket
  COMPREPLY=()
  for ((i = 1; i < COMP_CWORD; i++)); do
    word=\${COMP_WORDS[i]}
    case $word in
      --socket | --data | --url | --token-file | --ca-file) socket+=("$word" "\${COMP_WORDS[++i]}") ;;
      ${flagPattern(withOther)} | [:=]) i=$((i + 1)) ;;
      -*) ;;
      *) if [[ -z $command ]]; then command=$word; else place=$((place + 1)); fi ;;
    esac
  done
  if [[ $cur == [:=] || $previous == [:=] ]]; then place=$((place - 1)); fi
  case $previous in
    ${flagPattern(withFile)}) return ;;
    ${flagPattern(withOther)}) compopt +o default 2>/dev/null; return ;;
  esac
  if [[ -z $command ]]; then
    _hearsay_words "${[...commands.map(({ name }) => name), ...flagsOf(program)].join(' ')}"
    return
  fi
  if [[ $cur == -* ]]; then
    case $command in
${commands.map((one) => `      ${[one.name, ...one.aliases].join(' | ')}) _hearsay_words "${flagsOf(one, program).join(' ')}" ;;`).join('\n')}
    esac
    return
  fi
  case $command:$place in
${commands.flatMap(renderArgumentCases).join('\n')}
    *) compopt +o default 2>/dev/null ;;
  esac
}

complete -o default -o nosort -F _hearsay hearsay
`
}

function flagPattern(options: readonly OptionModel[]): string {
  return [...new Set(options.map(({ flag }) => flag))].join(' | ')
}

function flagsOf(...of: CommandModel[]): string[] {
  return [...new Set(of.flatMap(({ options }) => options.map(({ flag }) => flag)))]
}

function renderArgumentCases({
  name,
  aliases,
  places,
  repeated,
  commands,
}: CommandModel): string[] {
  const first = commands.length > 0 ? [commands.map((one) => one.name)] : places
  return first.flatMap((place, i) => {
    if (place === 'any') return []
    const patterns = [name, ...aliases].map((one) => `${one}:${i === repeated ? '*' : i}`)
    return [`    ${patterns.join(' | ')}) ${completerFor(place)} ;;`]
  })
}

function completerFor(place: Exclude<CompletionKind, 'any'>): string {
  if (place === 'keys') return '_hearsay_keys'
  if (place === 'peers') return '_hearsay_peers'
  // Left to the shell, which completes file names itself.
  if (place === 'files') return ':'
  return `_hearsay_words "${place.join(' ')}"`
}
