/** The campaigns of `npm run campaign`. */
const IN_THIS_FOLDER = [
  'admin-key',
  'age',
  'costs',
  'damage',
  'disk',
  'dissemination',
  'edge',
  'forward',
  'guarantees',
  'import-trial',
  'journal',
  'large-fleet',
  'lifecycle',
  'memory',
  'mirror',
  'nat',
  'power-loss',
  'proxied',
  'redis-programs',
  'remote',
  'roster',
  'soak',
  'upgrade',
  'vm',
]

/** The file of each, relative to this folder. */
export const CAMPAIGN_FILES = new Map<string, string>([
  ...IN_THIS_FOLDER.map((name) => [name, `${name}.js`] as const),
  ['faults', '../faults/faults.js'],
  ['fuzz', '../fuzz/fuzz.js'],
  ['thresholds', '../thresholds/thresholds.js'],
  ['package-check', '../../compat/package/package.js'],
])
