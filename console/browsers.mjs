// The oldest browsers in which the console works. docs/reference/console.md names them.

/** The major and the minor version, by the names that esbuild, Lightning CSS and MDN's data all use. */
export const OLDEST_BROWSERS = { chrome: [108, 0], firefox: [121, 0], safari: [15, 4] }
