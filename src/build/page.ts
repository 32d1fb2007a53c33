/** Bundles the web UI into a few files: a browser then needs no other server and no packages. */
import { copyFile, mkdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { build } from 'esbuild'

export async function bundlePage(project: string, out: string): Promise<void> {
  const source = path.join(project, 'src/web-ui')
  await mkdir(out, { recursive: true })
  await build({
    entryPoints: [path.join(source, 'page.tsx'), path.join(source, 'page.css')],
    outdir: out,
    bundle: true,
    minify: true,
    format: 'esm',
    target: ['es2023', 'chrome116', 'firefox124', 'safari17.4'],
    tsconfig: path.join(source, 'tsconfig.json'),
    legalComments: 'none',
    logLevel: 'warning',
  })
  // The bundle contains both, so their notices go with it.
  const notices = ['preact', 'uplot'].map(async (name) => {
    const licence = await readFile(path.join(project, 'node_modules', name, 'LICENSE'), 'utf8')
    return `${name}\n\n${licence.trim()}\n`
  })
  await writeFile(path.join(out, 'LICENSES'), (await Promise.all(notices)).join('\n\n'))
  for (const file of ['index.html', 'icon.svg']) {
    await copyFile(path.join(source, file), path.join(out, file))
  }
}
