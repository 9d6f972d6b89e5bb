import { describe, expect, it } from 'vitest'
import { parseBody, mentionsUser, toPlainText } from './body'
import { spans } from './spans'
import type { Block, Inline } from './types'

const people: Record<string, string> = { ida: 'U1', sam: 'U2', 'kim.lo': 'U4' }
const nameOf = (name: string) => people[name.toLowerCase()]

/** Serializes a message body for assertions: spans as «style text», and blocks prefixed with their type. */
function shown(blocks: readonly Block[]): string {
  const inline = (i: Inline): string => {
    const hit = 'hit' in i && i.hit ? '!' : ''
    switch (i.type) {
      case 'text':
        return hit ? `[${i.text}]` : i.text
      case 'code':
        return `«code${hit} ${i.text}»`
      case 'person':
        return `«call${hit} ${i.typed ?? `${i.id}|${i.label}`}»`
      case 'everyone':
        return `«call${hit} ${i.text}»`
      case 'channel':
        return `«channel${hit} ${i.id}|${i.label}»`
      case 'emoji':
        return `«emoji ${i.name}»`
      case 'link':
        return `«link ${i.content.map(inline).join('')}${i.address ? ` (${i.address})` : ''}»`
      default:
        return `«${i.type} ${i.content.map(inline).join('')}»`
    }
  }
  const block = (b: Block): string => {
    if (b.type === 'code') return `block|${b.text}`
    if (b.type === 'list') {
      const items = b.items.map(
        (i) => `${i.number ?? '•'} ${i.content.map(inline).join('')}${i.lists.map(block).join('')}`,
      )
      return `{${items.join('; ')}}`
    }
    return b.type === 'quote' ? `quote|${shown(b.content)}` : b.content.map(inline).join('')
  }
  return blocks.map(block).join('\n')
}

describe('spans', () => {
  // These cases must match the server's parser. internal/wire/markup tests the same table.
  it.each([
    ['@bob. yes', ['bob.', 'bob']],
    ['@a.b-c', ['a.b-c', 'a.b', 'a']],
    ['请@bob看', ['bob看', 'bob']],
    ['@山田さん', ['山田さん', '山田さ', '山田', '山']],
    ['(@Foo)', ['Foo']],
    ['@Here.', ['Here.', 'Here']],
    ['@here看', ['here看', 'here']],
    ['@here-and-now', ['here-and-now', 'here-and']],
    ['it`s @bob', ['bob']],
    ['```@bob', ['bob']],
  ])('%s yields candidate usernames', (text, names) => {
    expect(spans(text).flatMap((s) => (s.kind === 'name' ? s.names : []))).toEqual(names)
  })

  it.each([
    'me@example.org @@bob',
    'npm i @everyone/maps',
    '`@channel`',
    'https://x.org/@bob/1',
    '<javascript:alert(1)|x>',
    'it`s, don`t',
  ])('%s contains no mention', (text) => {
    expect(spans(text).filter((s) => s.kind !== 'plain' && s.kind !== 'code' && s.kind !== 'link')).toEqual([])
  })

  it('concatenate to the original text', () => {
    const parts = [
      '<@U1|a>',
      '`x`',
      '@bob看',
      'https://x.org',
      '```y```',
      '<#C1>',
      '`',
      '<',
      '@',
      '😀',
      '\n',
      ' ',
      'h',
      '|',
      '>',
      '*',
      '_a_',
      '- ',
      '[a](',
      ')',
    ]
    let seed = 7
    const next = () => (seed = (seed * 48_271) % 2_147_483_647)
    for (let n = 0; n < 3_000; n++) {
      const text = Array.from({ length: next() % 12 }, () => parts[next() % parts.length]).join('')
      expect(
        spans(text)
          .map((s) => s.raw)
          .join(''),
      ).toBe(text)
      parseBody(text, nameOf)
    }
  })
})

describe('a message body', () => {
  it.each([
    ['<@U1|Somebody> and <@U2>', '«call U1|Somebody» and «call U2|»'],
    ['@Ida. @nobody, @kim.lo', '«call Ida». @nobody, «call kim.lo»'],
    ['<!here> @Channel @channels', '«call @here» «call @channel» @channels'],
    ['<#C1|old-name> <#C9>', '«channel C1|old-name» «channel C9|C9»'],
    ['<#C01ARZ3NDEKTSV4RRFFQ69G5FAV>', '«channel C01ARZ3NDEKTSV4RRFFQ69G5FAV|private-channel»'],
    ['<https://x.org/a|the *plan*>', '«link the «bold plan»»'],
    ['<https://x.org/a|`a_1` :tada:>', '«link «code a_1» «emoji tada»»'],
    ['<https://bad.org/|bank.org>', '«link bank.org (https://bad.org/)»'],
    ['<https://x.org/a|x.org/a>', '«link x.org/a»'],
    ['see https://x.org/_a_/*b*.', 'see «link https://x.org/_a_/*b*».'],
    ['https://x.org/id_ _see https://x.org/a_b_', '«link https://x.org/id_» «italic see «link https://x.org/a_b»»'],
    [
      '_so_ https://x.org/id_ _https://x.org_ ~https://x.org~',
      '«italic so» «link https://x.org/id_» «italic «link https://x.org»» «struck «link https://x.org»»',
    ],
    [
      '看https://x.org/文档，@ida（https://x.org/b）で',
      '看«link https://x.org/文档»，«call ida»（«link https://x.org/b»）で',
    ],
    [
      '„https://x.org/a“ https://x.org/b… (https://x.org/C_(d))',
      '„«link https://x.org/a»“ «link https://x.org/b»… («link https://x.org/C_(d)»)',
    ],
    ['HTTP://x.org, www.x.org/a and ida+b@x.org.', '«link HTTP://x.org», «link www.x.org/a» and «link ida+b@x.org».'],
    [
      'http://my_db:5432/a?b[]=1,2&c=$d+e http://[::1]:80/',
      '«link http://my_db:5432/a?b[]=1,2&c=$d+e» «link http://[::1]:80/»',
    ],
    ['https://x.org/a\u202egpj.exe', '«link https://x.org/a»\u202egpj.exe'],
    ['很*好*的、これは_本_です *안녕*하세요', '很«bold 好»的、これは«italic 本»です «bold 안녕»하세요'],
    [':1234: :a::b: 好:tada:。 *:x:*', '«emoji 1234» «emoji a»«emoji b» 好«emoji tada»。 «bold «emoji x»»'],
    ['```Python\nrun()\n```', 'block|run()'],
    ['```ls\npwd\n``` ```bash\n```', 'block|ls\npwd\nblock|bash'],
    ['*https://x.org/a* <https://x.org/?a&b>', '«bold «link https://x.org/a»» «link https://x.org/?a&b»'],
    ['*bold* _italic_ ~struck~', '«bold bold» «italic italic» «struck struck»'],
    ['*a _b_ c* (*d*), _*e*_!', '«bold a «italic b» c» («bold d»), «bold «italic e»»!'],
    ['*ask <@U2> now*', '«bold ask «call U2|» now»'],
    ['🎉*Done*🎉 *Ende*。', '🎉«bold Done»🎉 «bold Ende»。'],
    ['*two\nlines*', '*two\nlines*'],
    ['`a *b* <@U1>` c', '«code a *b* <@U1>» c'],
    ['see\n```\n  if *p {\n\n\t}\n```\nok', 'see\nblock|  if *p {\n\n\t}\nok'],
    ['a ```b``` c', 'a \nblock|b\nc'],
    ['> *so* he said\n>\nyes', 'quote|«bold so» he said\n\nyes'],
    ['>_< >3 a > b', '>_< >3 a > b'],
    ['• one\n  1. two\n- *c*', '{• one{1 two}; • «bold c»}'],
    ['Plan:\n* a\n* @ida\nDone', 'Plan:\n{• a; • «call ida»}\nDone'],
    ['3. a\n7) b\n- c', '{3 a; 7 b}\n{• c}'],
    ['- a\n    - b\n\t\t- c\n  - d\n - e', '{• a{• b{• c}; • d}; • e}'],
    ['- a\n  more\n\n- b', '{• a\nmore}\n\n{• b}'],
    ['> - a\n> - b\n- c', 'quote|{• a; • b}\n{• c}'],
    ['- a\n```x```\n- b', '{• a}\nblock|x\n{• b}'],
    ['**bold** ***both*** ~~gone~~', '«bold bold» «bold «italic both»» «struck gone»'],
    ['**ask @ida _now_**, **https://x.org**', '«bold ask «call ida» «italic now»», «bold «link https://x.org»»'],
    ['*constructor*', '«bold constructor»'],
    ['see [the **plan**](https://x.org/a_(b)).', 'see «link the «bold plan»».'],
    ['[@ida](mailto:ida@x.org)', '«link @ida»'],
    ['[bank.org](https://bad.org/)', '«link bank.org (https://bad.org/)»'],
    ['[bank\u2024org](https://bad.org/)', '«link bank\u2024org (https://bad.org/)»'],
    ['[http://wiki](https://bad.org/)', '«link http://wiki (https://bad.org/)»'],
    ['[x.org](https://x.org/)', '«link x.org»'],
    ['`[a](https://x.org)`', '«code [a](https://x.org)»'],
    ['at 10:30:45 :tada: :+1:', 'at 10:30:45 «emoji tada» «emoji +1»'],
    ['R&D says 2 < 3 &amp; <b>so</b>', 'R&D says 2 < 3 &amp; <b>so</b>'],
    ['a\r\nb', 'a\nb'],
    ['', ''],
  ])('is parsed from %j', (text, want) => {
    expect(shown(parseBody(text, nameOf))).toBe(want)
  })

  it.each(
    (
      '*|**|a * b|5*3*2 = 30|2 * 3 * 4|a *b|a* b*|2**3**4|f(**a, **b)|**/*.go|**a*|****a****|***|*_*|~_~ -_- ^_^ T_T|_ _|snake_case_name and __init__ and a_b_|' +
      "*.go, *.mod*|grep '.*foo.*' x|/* a */ b /* c */|f(*p, *q)|char **argv, **envp|~/bin and ~/lib|~5 to ~10|-5|+ a|007. a|12345. a|[a](javascript:b)|f[i](x)|" +
      'it`s, don`t|``|```|```open|x ``` y|a>b|1.5 m|- |*a *b c|_a _b c_d|' +
      '3c:ab:cd:0e:a:b|fe80::a:b:1|www:x:33:33::/var|std::x::y|main.py www.x git@x.org:a/b.git react@18.2.0|长*2*宽'
    ).split('|'),
  )('preserves every character of %j', (text) => {
    expect(shown(parseBody(text, nameOf))).toBe(text)
  })

  it.each([
    ['a [plan] B', 'a [plan] B'],
    ['<@U2|Sam Ray> has a [plan]', '«call U2|Sam Ray» has a [plan]'],
    ['<@U2|Sam [Ray]>: go', '«call! U2|Sam Ray»: go'],
    ['<https://x.org/a|my [plan]> b', '«link my [plan]» b'],
    ['村上 🎉 😀 [so] *b*', '村上 🎉 😀 [so] «bold b»'],
    ['*the [plan]*', '«bold the [plan]»'],
    ['`go [run]`', '«code! go run»'],
  ])('highlights search matches in %j', (text, want) => {
    const [before = '', rest = ''] = text.split('[')
    const [word = '', after = ''] = rest.split(']')
    const start = [...before].length
    const hits = [{ start, end: start + [...word].length }]
    expect(shown(parseBody(before + word + after, nameOf, hits))).toBe(want)
  })

  it('highlights search matches in a code block', () => {
    expect(parseBody('```\ngo run\n```', nameOf, [{ start: 7, end: 10 }])).toEqual([
      { type: 'code', text: 'go run', marks: [{ start: 3, end: 6 }] },
    ])
  })

  it('highlights search matches in a list item and in the label of a Markdown link', () => {
    const hits = [
      { start: 3, end: 7 },
      { start: 9, end: 13 },
    ]
    expect(shown(parseBody('1. plan [plan](https://x.org/plan)', nameOf, hits))).toBe('{1 [plan] «link [plan]»}')
  })

  it('records the language of a code block', () => {
    expect(parseBody('```Go\nrun()\n```')).toEqual([{ type: 'code', text: 'run()', language: 'go' }])
  })

  it('limits the depth of a list', () => {
    const text = Array.from({ length: 100 }, (_, n) => `${'  '.repeat(n)}- a`).join('\n')
    const list = shown(parseBody(text))
    expect([list.match(/\{/g)?.length, list.match(/a/g)?.length]).toEqual([9, 100])
  })

  it('keeps list markers and link labels in plain text', () => {
    expect(toPlainText(parseBody('2. **a**\n  - [b](https://x.org)'), () => '')).toBe('2. a • b')
  })

  it('converts to a single line of plain text', () => {
    expect(toPlainText(parseBody('*ask* <@U2|x> in <#C1|ops>\n> `@ida`', nameOf), () => 'Sam')).toBe(
      'ask @Sam in #ops @ida',
    )
  })
})

it.each([
  ['<@U1>', true],
  ['@Ida.', true],
  ['请@ida看', true],
  ['<!channel>', true],
  ['@here', true],
  ['`@ida`', false],
  ['@idas', false],
  ['<@U2>', false],
  ['https://x.org/@ida', false],
  ['ida', false],
  ['[@ida](https://x.org)', false],
  ['- **@ida**', true],
])('%s mentions Ida: %s', (text, want) => {
  expect(mentionsUser(text, 'U1', nameOf)).toBe(want)
})
