// Finds uses of the browser's API that are too new for the oldest browsers, by the data of MDN.
import data from '@mdn/browser-compat-data' with { type: 'json' }
import { OLDEST_BROWSERS } from '../browsers.mjs'

function isSupportedBy(browser, [major, minor], { support }) {
  return [support[browser]].flat().some(({ version_added, flags, prefix, alternative_name }) => {
    if (!version_added || flags || prefix || alternative_name) return false

    const [addedMajor, addedMinor = 0] = version_added.replace('≤', '').split('.').map(Number)
    return addedMajor < major || (addedMajor === major && addedMinor <= minor)
  })
}

const isSupported = ({ __compat }) =>
  Object.entries(OLDEST_BROWSERS).every(([browser, version]) => isSupportedBy(browser, version, __compat))

const entriesOf = (feature) => Object.entries(feature).filter(([, child]) => child.__compat)

const GLOBALS = new Map([
  ...entriesOf(data.api),
  ...entriesOf(data.javascript.builtins),
  ...entriesOf(data.javascript.builtins.Intl),
])

/** For the name of each member, whether any class has had it for long enough. The script does not show a value's class. */
function memberSupport() {
  const members = new Map()
  for (const feature of GLOBALS.values()) {
    for (const [key, member] of entriesOf(feature)) {
      const name = key.replace(/_static$/, '')
      members.set(name, members.get(name) || isSupported(member))
    }
  }
  return members
}

/** The classes, functions and methods that a script calls, and that one of the oldest browsers lacks. */
export function unsupportedCalls(script) {
  const members = memberSupport()
  const found = new Set()

  for (const [, name] of script.matchAll(/\bnew ([A-Z]\w{2,})\b/g)) {
    if (GLOBALS.has(name) && !isSupported(GLOBALS.get(name))) found.add(name)
  }
  for (const [, owner, name] of script.matchAll(/\b([A-Z]\w{2,})\.(\w+)/g)) {
    const member = GLOBALS.get(owner)?.[`${name}_static`] ?? GLOBALS.get(owner)?.[name]
    if (member && !isSupported(member)) found.add(`${owner}.${name}`)
  }
  for (const [, name] of script.matchAll(/[^.\w](\w{4,})\(/g)) {
    const feature = data.api[name] ?? data.api.Window[name]
    if (feature?.__compat && !isSupported(feature)) found.add(name)
  }
  for (const [, name] of script.matchAll(/\.(\w{4,})\(/g)) {
    const isDefined = () => new RegExp(`\\b${name}(?:[:=]|\\([^()]*\\)\\{)`).test(script)
    const isGuarded = () => new RegExp(`\\.${name}(?:&&|\\?|\\))`).test(script)
    if (members.get(name) === false && !isDefined() && !isGuarded()) found.add(name)
  }
  return [...found]
}
