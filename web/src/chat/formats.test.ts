import { expect, test, vi } from 'vitest'
import { language } from '../ui/language.svelte'
import { t } from './t'
import { clock, dayName } from './time'

const time = new Date(2026, 2, 5, 15, 30).getTime()
const later = new Date(2026, 5, 1).getTime()

test.for([
  [['fr-FR', 'en-US'], 'en', '15:30 | jeudi 5 mars | Today | 1 234 mentions'],
  [['en-US'], 'en', '3:30 PM | Thursday, March 5 | Today | 1,234 mentions'],
  [['en-US@posix'], 'en', '3:30 PM | Thursday, March 5 | Today | 1,234 mentions'],
  [['en-US'], 'de', '15:30 | Donnerstag, 5. März | Heute | 1.234 Erwähnungen'],
] as const)('formats in a browser with %j and the language %s', async ([tags, chosen, want]) => {
  vi.spyOn(navigator, 'languages', 'get').mockReturnValue(tags)
  await language.choose(chosen)
  const texts = [clock(time), dayName(time, later), dayName(time, time), t.mentions(1234)]
  expect(texts.join(' | ').replace(/\s/g, ' ')).toBe(want)
})
