/** Made by bundle.mjs: the page's modules that the dashboards' script imports, by their paths. */
declare module 'lent-modules' {
  const modules: Record<string, unknown>
  export default modules
}
