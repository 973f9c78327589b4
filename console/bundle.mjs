// Bundles the console's sources into the script and the style of its page.
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { transform } from 'lightningcss'
import { OLDEST_BROWSERS } from './browsers.mjs'

const here = (path) => fileURLToPath(new URL(path, import.meta.url))
const { dependencies } = JSON.parse(readFileSync(here('package.json'), 'utf8'))
const licence = (name) => [name, readFileSync(here(`node_modules/${name}/LICENSE`), 'utf8')]

const OPTIONS = {
  absWorkingDir: here('.'),
  entryPoints: ['src/main.tsx', 'src/style/main.css'],
  format: 'esm',
  bundle: true,
  minify: true,
  target: Object.entries(OLDEST_BROWSERS).map(([name, version]) => `${name}${version.join('.')}`),
  // esbuild would leave such a pattern to fail in the browser.
  logOverride: { 'unsupported-regexp': 'error' },
  // Their texts are on a page of their own.
  legalComments: 'none',
  define: { LICENCES: JSON.stringify(Object.fromEntries(Object.keys(dependencies).map(licence))) },
  metafile: true,
  outdir: 'out',
  write: false,
}

/** Rewrites what the oldest browsers lack and esbuild keeps, above all `light-dark()`. */
function lowerStyle(style) {
  const versions = Object.entries(OLDEST_BROWSERS).map(([name, [major, minor]]) => [name, (major << 16) | (minor << 8)])
  const options = {
    filename: 'main.css',
    code: Buffer.from(style),
    minify: true,
    targets: Object.fromEntries(versions),
  }
  return transform(options).code.toString()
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
  return { style: lowerStyle(text('.css')), script: text('.js') }
}
