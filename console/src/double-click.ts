/** The first click of a double click may replace the page, and so bring another button under the pointer. */

/** Lets the later clicks of a double click reach only the button or link that has got the first one. */
export function ignoreStrayClicks(): void {
  let firstControl: Element | null = null

  const check = (event: MouseEvent): void => {
    const control = event.target instanceof Element ? event.target.closest('button, a') : null
    // `detail` counts the clicks. It is 0 for one that comes from the keyboard or from a script.
    if (event.detail === 1) firstControl = control
    if (event.detail <= 1 || !control || control === firstControl) return

    event.preventDefault()
    event.stopImmediatePropagation()
  }
  addEventListener('click', check, { capture: true })
}
