// Writes table.txt and table.LICENSE from the emojibase-data package that the web client uses.
// Usage, after npm ci in web/: node generate.mjs [path to node_modules]
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const modules = process.argv[2] ?? join(import.meta.dirname, '../../../web/node_modules')
const read = (file) => readFileSync(join(modules, 'emojibase-data', file), 'utf8')
const write = (file, text) => writeFileSync(join(import.meta.dirname, file), text)

const shortcodes = JSON.parse(read('en/shortcodes/iamcal.json'))
const lines = []

function add([name, ...aliases], symbol) {
  lines.push(`${name} =${symbol}`)
  for (const key of [...aliases, symbol.replaceAll('\ufe0f', '')]) lines.push(`${key} ${name}`)
}

for (const emoji of JSON.parse(read('en/compact.json'))) {
  if (emoji.group === undefined || !shortcodes[emoji.hexcode]) continue
  const names = [shortcodes[emoji.hexcode]].flat()
  add(names, emoji.unicode)
  for (const skin of emoji.skins ?? []) {
    // Slack numbers the modifiers U+1F3FB to U+1F3FF from 2 to 6.
    const tones = new Set(skin.hexcode.match(/1F3F[B-F]/g).map((hex) => parseInt(hex, 16) - 0x1f3fb + 2))
    add([`${names[0]}::skin-tone-${[...tones].join('-')}`], skin.unicode)
  }
}

lines.sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)))
write('table.txt', lines.join('\n') + '\n')
const { version } = JSON.parse(read('package.json'))
write('table.LICENSE', `table.txt is generated from emojibase-data ${version}.\n\n${read('LICENSE')}`)
