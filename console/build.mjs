// Makes the page that the node serves under /console/: npm run build [FILE OF THE PAGE]
import { createHash } from 'node:crypto'
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { bundles } from './bundle.mjs'

const here = (path) => fileURLToPath(new URL(path, import.meta.url))

/** The page as text. */
export async function page() {
  const { style, script } = await bundles()
  return readFileSync(here('src/index.html'), 'utf8')
    .replace('POLICY', () => policy(style, script))
    .replace('</style>', () => `${style}</style>`)
    .replace('</script>', () => `${script}</script>`)
}

/** Allows the page its own script and style, and requests to the node that it comes from. */
function policy(style, script) {
  const hash = (text) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`
  return `default-src 'none'; script-src ${hash(script)}; style-src ${hash(style)}; img-src data:; connect-src 'self'`
}

/** A build that reads the file meanwhile gets all or nothing. */
function writeWhole(path, text) {
  writeFileSync(`${path}.new`, text)
  renameSync(`${path}.new`, path)
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const place = process.argv[2] ?? here('out/index.html')
  const text = await page()
  mkdirSync(dirname(place), { recursive: true })
  writeWhole(place, text)
}
