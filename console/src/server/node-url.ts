/** The node's root, with the prefix that a proxy may have put in front of it. */
export const nodeUrl = (): string => new URL('..', location.href.replace(/[?#].*/, '')).href

/** A key in the browser's storage that belongs to this node. A proxy may serve several nodes under one origin. */
export const nodeKey = (...names: string[]): string => JSON.stringify([...names, nodeUrl()])
