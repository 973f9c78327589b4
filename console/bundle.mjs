// Bundles the console's sources into the script and the style of its page.
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

const here = (path) => fileURLToPath(new URL(path, import.meta.url))
const { dependencies } = JSON.parse(readFileSync(here('package.json'), 'utf8'))
const licence = (name) => [name, readFileSync(here(`node_modules/${name}/LICENSE`), 'utf8')]

const OPTIONS = {
  absWorkingDir: here('.'),
  entryPoints: ['src/main.tsx', 'src/style/main.css'],
  format: 'esm',
  bundle: true,
  minify: true,
  target: ['es2022'],
  // Their texts are on a page of their own.
  legalComments: 'none',
  define: { LICENCES: JSON.stringify(Object.fromEntries(Object.keys(dependencies).map(licence))) },
  metafile: true,
  outdir: 'out',
  write: false,
}

/** The texts of the page's style and script. */
export async function bundles() {
  const { outputFiles, metafile } = await build(OPTIONS)
  for (const input of Object.keys(metafile.inputs)) {
    const [, name] = /node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(input) ?? []
    if (name && !dependencies[name])
      throw new Error(`${name} is part of the page: list it in the dependencies, for its licence`)
  }

  const text = (end) => outputFiles.find(({ path }) => path.endsWith(end)).text.trim()
  return { style: text('.css'), script: text('.js') }
}
