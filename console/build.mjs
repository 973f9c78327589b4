// Makes the files that the node serves under /console/: npm run build [FILE OF THE PAGE]
import { createHash } from 'node:crypto'
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { bundles } from './bundle.mjs'

const here = (path) => fileURLToPath(new URL(path, import.meta.url))

/** The page and the dashboards' script as text. */
export async function files() {
  const { style, script, dashboards } = await bundles()
  const page = readFileSync(here('src/index.html'), 'utf8')
    .replace('POLICY', () => policy(style, [script, dashboards]))
    .replace('</style>', () => `${style}</style>`)
    .replace('</script>', () => `${script}</script>`)
  return { page, dashboards }
}

/** Allows the page its own scripts and style, and requests to the node that it comes from. */
function policy(style, scripts) {
  const hash = (text) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`
  return `default-src 'none'; script-src ${scripts.map(hash).join(' ')}; style-src ${hash(style)}; img-src data:; connect-src 'self'`
}

/** A build that reads the file meanwhile gets all or nothing. */
function writeWhole(path, text) {
  writeFileSync(`${path}.new`, text)
  renameSync(`${path}.new`, path)
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const place = process.argv[2] ?? here('out/index.html')
  const { page, dashboards } = await files()
  mkdirSync(dirname(place), { recursive: true })
  // The page comes last, because it stands for a finished build.
  writeWhole(join(dirname(place), 'dashboards.js'), dashboards)
  writeWhole(place, page)
}
