import { join } from 'node:path'
import axe from 'axe-core'
import type { Page } from 'playwright-core'
import { themes } from './screens'

/**
 * Returns the page's axe violations in both themes, and any horizontal overflow. If SHOTS names a folder, it also saves
 * screenshots there as NAME-THEME.png.
 */
export async function defects(page: Page, name: string): Promise<string[]> {
  const { SHOTS: shots } = process.env
  const found: string[] = []
  await page.evaluate(axe.source)
  for (const colorScheme of themes) {
    await page.emulateMedia({ colorScheme })
    await page.evaluate(finishTransitions)
    if (shots) await page.screenshot({ path: join(shots, `${name}-${colorScheme}.png`) })
    found.push(...(await findings(page, colorScheme)).map((line) => `${colorScheme}: ${line}`))
  }
  const over = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth)
  return over > 0 ? [...found, `${over} px wider than the page`] : found
}

/** Runs in the page. During a transition, a button has the text color of one theme and the background of the other. */
function finishTransitions(): void {
  for (const animation of document.getAnimations()) if (animation instanceof CSSTransition) animation.finish()
}

/** Returns axe violations, one line per element. The second theme affects only the color checks. */
async function findings(page: Page, theme: string): Promise<string[]> {
  const rules = theme === themes[0] ? {} : { runOnly: ['color-contrast', 'link-in-text-block'] }
  const { violations } = await page.evaluate(
    (rules) => (window as unknown as { axe: typeof axe }).axe.run({ resultTypes: ['violations'], ...rules }),
    rules,
  )
  return violations.flatMap((v) =>
    v.nodes.map((node) => `${v.id}: ${node.target.join(' ')}: ${node.failureSummary ?? ''}`),
  )
}
