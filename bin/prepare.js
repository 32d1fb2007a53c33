/** Runs before the build that npm starts for a checkout. Where that build cannot work, it says what to type. */
import { existsSync } from 'node:fs'

// For a global installation from git, npm installs no build tools, and then links to a clone that it deletes.
// This variable is the only place where it names the repository.
const repository = process.env['_PACOTE_NO_PREPARE_']?.split('\n').at(-1) ?? 'git+URL'

if (!existsSync(new URL('../node_modules/typescript', import.meta.url))) {
  const advice =
    process.env['npm_config_global'] === 'true'
      ? `npm cannot build a package while it installs it with -g. Type: npm install -g "./$(npm pack --silent '${repository}')"`
      : 'the build needs the development packages. Type: npm ci --include=dev'
  process.stderr.write(`hearsay: ${advice}\n`)
  process.exitCode = 1
}
