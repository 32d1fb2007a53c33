import type { CommandModel, OptionModel, CompletionKind } from './model.ts'

export function fishCompletion(program: CommandModel): string {
  const names = program.commands.flatMap(({ name, aliases }) => [name, ...aliases]).join(' ')
  return [
    `# fish completion for hearsay
#   hearsay completion fish | source
# or for good: hearsay completion fish > ~/.config/fish/completions/hearsay.fish

function __hearsay_ask
    set -l words (commandline -opc)
    set -l socket
    for flag in --socket --data --url --token-file --ca-file
        set -l i (contains -i -- $flag $words); and set -a socket $flag $words[(math $i + 1)]
    end
    command $words[1] $socket $argv 2>/dev/null
end

function __hearsay_keys
    __hearsay_ask list --limit 200 -- (commandline -ct)
end

function __hearsay_peers
    __hearsay_ask peers --json | string match -ar '12D3KooW[A-Za-z0-9]*' | sort -u
end

complete -c hearsay -f`,
    ...program.options.map((option) => renderOptionCompletion(option, '')),
    ...program.commands.map(
      ({ name, about }) =>
        `complete -c hearsay -n 'not __fish_seen_subcommand_from ${names}' -a ${name} -d ${quote(about)}`,
    ),
    ...program.commands.flatMap((one) =>
      [one.name, ...one.aliases].flatMap((name) => renderCommandCompletions(one, name)),
    ),
    '',
  ].join('\n')
}

function renderCommandCompletions(
  { options, places, commands }: CommandModel,
  name: string,
): string[] {
  const inside = `-n '__fish_seen_subcommand_from ${name}'`
  const sub = commands.map(
    (one) => `complete -c hearsay ${inside} -a ${one.name} -d ${quote(one.about)}`,
  )
  return [
    ...options.map((option) => renderOptionCompletion(option, inside)),
    ...sub,
    ...places.flatMap((place) => {
      const words = completerFor(place)
      return words === undefined ? [] : [`complete -c hearsay ${inside} ${words}`]
    }),
  ]
}

function renderOptionCompletion({ flag, about, value }: OptionModel, inside: string): string {
  const words = value === undefined ? '' : `-r ${completerFor(value) ?? '-f'}`
  return [
    'complete -c hearsay',
    inside,
    `-l ${flag.replace(/^--/, '')}`,
    words,
    `-d ${quote(about)}`,
  ]
    .filter((part) => part !== '')
    .join(' ')
}

function completerFor(place: CompletionKind): string | undefined {
  if (place === 'keys') return `-a '(__hearsay_keys)'`
  if (place === 'peers') return `-a '(__hearsay_peers)'`
  if (place === 'files') return '-F'
  if (place === 'any') return undefined
  return `-a '${place.join(' ')}'`
}

function quote(text: string): string {
  return `'${text.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`
}
