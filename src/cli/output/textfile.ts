/**
 * The metrics of a daemon for the textfile collector of node_exporter. `process_*` is left out: node_exporter has metrics
 * with the same names, and refuses a file that has them, too.
 */
const OF_THE_PROCESS = /^(?:# (?:HELP|TYPE) )?process_/

export function forTextfile(exposition: string): string {
  return exposition
    .split('\n')
    .filter((line) => !OF_THE_PROCESS.test(line))
    .join('\n')
    .replaceAll(/\n{3,}/g, '\n\n')
}
