// Bundles the console's sources into the script and the style of its page, and a second script for the dashboards.
// The page fetches that one when it first needs it, so that no other page waits for it.
import { readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

const here = (path) => fileURLToPath(new URL(path, import.meta.url))
const { dependencies } = JSON.parse(readFileSync(here('package.json'), 'utf8'))
const licence = (name) => [name, readFileSync(here(`node_modules/${name}/LICENSE`), 'utf8')]

const COMMON = {
  absWorkingDir: here('.'),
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

async function bundle(options) {
  const { outputFiles, metafile } = await build({ ...COMMON, ...options })
  const inputs = Object.keys(metafile.inputs)
  for (const input of inputs) {
    const [, name] = /node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(input) ?? []
    if (name && !dependencies[name])
      throw new Error(`${name} is part of the page: list it in the dependencies, for its licence`)
  }

  return { inputs, text: (end) => outputFiles.find(({ path }) => path.endsWith(end)).text.trim() }
}

/** Bundles the page. Its import of `lent-modules` gives the modules at these paths, for the dashboards' script. */
function bundlePage(lentPaths) {
  const imports = lentPaths.map((path, index) => `import * as module${index} from './${path}'`)
  const members = lentPaths.map((path, index) => `'${path}': module${index}`)
  const contents = `${imports.join('\n')}\nexport default {${members.join(', ')}}`
  const lend = (builder) => {
    builder.onResolve({ filter: /^lent-modules$/ }, ({ path }) => ({ path, namespace: 'generated' }))
    builder.onLoad({ filter: /./, namespace: 'generated' }, () => ({ contents, resolveDir: here('.') }))
  }

  const entryPoints = ['src/main.tsx', 'src/style/main.css']
  return bundle({ entryPoints, format: 'esm', plugins: [{ name: 'lend', setup: lend }] })
}

/** Bundles the dashboards without the page's modules, whose state, such as the credentials, must exist only once. */
async function bundleDashboards(pageInputs) {
  const borrowed = new Set()
  const borrow = (builder) =>
    builder.onResolve({ filter: /./ }, async ({ path, kind, resolveDir, pluginData }) => {
      if (pluginData?.isResolving) return undefined

      const resolved = await builder.resolve(path, { kind, resolveDir, pluginData: { isResolving: true } })
      const input = relative(here('.'), resolved.path)
      if (!pageInputs.includes(input)) return undefined

      borrowed.add(input)
      return { path: input, external: true }
    })

  const { text } = await bundle({
    entryPoints: ['src/dashboards/main.ts'],
    format: 'cjs',
    // src/dashboards/load.tsx puts these two on the element that runs the script.
    banner: { js: '((require, module) => {' },
    footer: { js: '})(document.currentScript.require, document.currentScript.module)' },
    plugins: [{ name: 'borrow', setup: borrow }],
  })
  return { script: text('.js'), borrowed: [...borrowed].sort() }
}

/** The texts of the page's style and script, and of the dashboards' script. */
export async function bundles() {
  const { inputs } = await bundlePage([])
  const dashboards = await bundleDashboards(inputs)
  const { text } = await bundlePage(dashboards.borrowed)

  return { style: text('.css'), script: text('.js'), dashboards: dashboards.script }
}
