import type { CommandModel, OptionModel, CompletionKind } from './model.ts'

export function zshCompletion(program: CommandModel): string {
  return `#compdef hearsay
# zsh completion for hearsay
#   source <(hearsay completion zsh)
# or for good, into a directory of $fpath: hearsay completion zsh > "\${fpath[1]}/_hearsay"

_hearsay_ask() {
  local -a socket
  local flag value
  for flag in --socket --data --url --token-file --ca-file; do
    value=\${hearsay_options[$flag]:-$opt_args[$flag]}
    [[ -n $value ]] && socket+=($flag "\${(Q)value}")
  done
  command "\${(Q)hearsay:-hearsay}" $socket "$@" 2>/dev/null
}

_hearsay_keys() {
  local -a keys
  keys=("\${(@f)$(_hearsay_ask list --limit 200 -- "\${(Q)PREFIX}")}")
  [[ -n $keys ]] && compadd -a keys
}

_hearsay_peers() {
  local -a peers
  peers=("\${(@f)$(_hearsay_ask peers --json | grep -o '12D3KooW[A-Za-z0-9]*' | sort -u)}")
  [[ -n $peers ]] && compadd -a peers
}

_hearsay() {
  local curcontext=$curcontext state line ret=1 hearsay=$words[1]
  typeset -A opt_args hearsay_options
  _arguments -C ${program.options.map(optionSpec).join(' ')} \\
    '1:command:->command' '*:: :->rest' && ret=0
  case $state in
    command)
      local -a commands
      commands=(
${program.commands.map(({ name, about }) => `        ${quote(`${name}:${about.replaceAll(':', '\\:')}`)}`).join('\n')}
      )
      _describe -t commands command commands && ret=0
      ;;
    rest)
      hearsay_options=("\${(@kv)opt_args}")
      case $line[1] in
${program.commands.map((one) => renderCommandCase(one, program)).join('\n')}
      esac
      ;;
  esac
  return ret
}

if [[ $funcstack[1] == _hearsay ]]; then _hearsay "$@"; else compdef _hearsay hearsay; fi
`
}

function renderCommandCase(command: CommandModel, program: CommandModel): string {
  const options = [
    ...command.options,
    ...program.options.filter(({ flag }) => !hasFlag(command, flag)),
  ]
  const places =
    command.commands.length > 0 ? [command.commands.map(({ name }) => name)] : command.places
  const specs = [
    ...options.map(optionSpec),
    ...places.map((place, i) =>
      quote(`${i === command.repeated ? '*' : i + 1}: :${completerFor(place)}`),
    ),
  ]
  return `        ${[command.name, ...command.aliases].join(' | ')}) _arguments ${specs.join(' ')} && ret=0 ;;`
}

function hasFlag({ options }: CommandModel, flag: string): boolean {
  return options.some((option) => option.flag === flag)
}

function optionSpec({ flag, about, value }: OptionModel): string {
  const shown = about.replace(/[[\]:\\]/g, '\\$&')
  return quote(`${flag}[${shown}]${value === undefined ? '' : `: :${completerFor(value)}`}`)
}

function completerFor(place: CompletionKind): string {
  if (place === 'keys') return '_hearsay_keys'
  if (place === 'peers') return '_hearsay_peers'
  if (place === 'files') return '_files'
  if (place === 'any') return ' '
  return `(${place.join(' ')})`
}

/** Quotes a text for zsh, which has no escape inside single quotes. */
function quote(text: string): string {
  return `'${text.replaceAll("'", String.raw`'\''`)}'`
}
