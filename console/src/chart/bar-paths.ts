import type uPlot from 'uplot'

/** The share of the usual distance between points that a bar fills. */
const BAR_SHARE = 0.8
/** A single bar has no distance to go by. */
const MAX_WIDTH_PX = 60

export function usualDistanceOf(times: Float64Array): number | undefined {
  const distances = times.slice(1).map((time, previous) => time - (times[previous] ?? time))
  return distances.sort()[distances.length >> 1]
}

/** uPlot's own bars all fit the shortest distance between points, which is often that of the last, unfinished window. */
export function barPaths(times: Float64Array, isStacked: boolean): uPlot.Series.PathBuilder {
  const usualDistance = usualDistanceOf(times) ?? Number.MAX_SAFE_INTEGER

  return (plot, line) => {
    const x = (time: number): number => plot.valToPos(time, 'x', true)
    const y = (value: number): number => plot.valToPos(value, 'y', true)
    const width = Math.min(Math.max(BAR_SHARE * (x(usualDistance) - x(0)), 1), MAX_WIDTH_PX * devicePixelRatio)

    // Bars that cover each other would look stacked. Only bars have no stroke.
    const neighbours = [...plot.series.entries()]
      .filter(([index, { show, width }]) => (isStacked ? index === line : index > 0 && show && width === 0))
      .map(([index]) => index)
    const share = width / neighbours.length
    const offset = share * neighbours.indexOf(line) - width / 2

    const fill = new Path2D()
    for (const [point, time] of times.entries()) {
      const value = plot.data[line]?.[point]
      if (typeof value === 'number') fill.rect(x(time) + offset, y(0), Math.max(share, 1), y(value) - y(0))
    }
    return { fill }
  }
}
