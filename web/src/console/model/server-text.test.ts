import { expect, test } from 'vitest'
import { lookUp } from '../../ui/format-table'
import { ApiError } from '../api/client'
import { de } from '../strings/de'
import { en } from '../strings/en'
import table from '../strings/server.de.json'
import { errorText } from './errors'
import { markCommand, serverText, translateParts } from './server-text'

const sentences = [
  ['it does not respond to main-1', 'Keine Antwort an main-1'],
  ['it does not respond to main-1 and main-2', 'Keine Antwort an main-1 und main-2'],
  [
    'Not running: main-3. Only machine main-1, main-2 or main-4 can be lost. Any one zone can be lost. Users may then wait for several seconds.',
    'Nicht in Betrieb: main-3. Nur Maschine main-1, main-2 oder main-4 darf ausfallen. Eine beliebige Zone darf ausfallen. Benutzer warten dann möglicherweise einige Sekunden.',
  ],
  [
    'No machine can be lost without an outage: Parley runs on one machine. For automatic failover, restart it with `--advertise` and run three machines, of which one may be a witness: `parley node token`',
    'Keine Maschine darf ausfallen, ohne dass der Betrieb unterbrochen wird: Parley läuft auf einer einzigen Maschine. Für automatischen Failover starte sie mit `--advertise` neu und betreibe drei Maschinen, von denen eine ein Witness sein darf: `parley node token`',
  ],
  [
    'there is no ready standby elsewhere for workspace acme; the cluster would lose its quorum, so 2 workspaces, including beta would not fail over',
    'Für Workspace acme ist anderswo kein Standby bereit; der Cluster verlöre sein Quorum, daher gäbe es für 2 Workspaces (darunter beta) keinen Failover',
  ],
  [
    'machine main-2 is degraded (disk): it waited for its disk for 2.4 s of the last 5 s; it is being evacuated (primaries left: 1, standbys left: 0); workspace acme: the standby is not ready; check its disk',
    'Maschine main-2 ist beeinträchtigt (Datenträger): der Prozess wartete 2,4 s der letzten 5 s auf den Datenträger; die Evakuierung läuft (verbleibende Primärkopien: 1, verbleibende Standbys: 0); Workspace acme: der Standby ist nicht bereit; prüfe den Datenträger',
  ],
  [
    'machine main-3 at 10.0.0.3:8410 is down; start it. If it runs at another address, run `parley node recover --addresses` there. If it is lost, run: parley node remove main-3',
    'Maschine main-3 unter 10.0.0.3:8410 ist ausgefallen; starte sie. Läuft sie unter einer anderen Adresse, führe dort `parley node recover --addresses` aus. Ist sie verloren, führe aus: parley node remove main-3',
  ],
  [
    'standbys of cell eu-1 in cell eu-2 are not ready: workspace acme could not fail over for the last 3m0s; cell eu-2 is unavailable (timeout; no route); start or repair it, or run `parley workspace update acme --standby CELL`',
    'Standbys von Zelle eu-1 in Zelle eu-2 sind nicht bereit: Für Workspace acme ist seit 3m0s kein Failover möglich; Zelle eu-2 ist nicht verfügbar (timeout; no route); starte oder repariere sie, oder führe `parley workspace update acme --standby CELL` aus',
  ],
  [
    'cell eu-1 is unreachable: dial udp 10.0.0.1:8411: connect: network is down',
    'Zelle eu-1 ist nicht erreichbar: dial udp 10.0.0.1:8411: connect: network is down',
  ],
  [
    'etcd of region eu: member etcd-3 does not respond; start it or replace it',
    'etcd der Region eu: Mitglied etcd-3 antwortet nicht; starte oder ersetze es',
  ],
  ['main-2 is degraded (file store)', 'main-2 ist beeinträchtigt (Dateispeicher)'],
  ['disk is down', 'disk ist ausgefallen'],
  ['1 workspace(s) failed over from eu-3 to eu-1', 'Failover von eu-3 nach eu-1 für 1 Workspace'],
  ['21 workspace(s) failed over from eu-3 to eu-1', 'Failover von eu-3 nach eu-1 für 21 Workspaces'],
  ['the drain of zone eu/a was undone', 'Der Drain von Zone eu/a wurde aufgehoben'],
  ['by ann: the standby is not ready', 'Von ann: the standby is not ready'],
  [
    'calls from main-1 to main-2 waited for 1.5 s of the last 5 s, and lost 12 % of their packets',
    'Aufrufe von main-1 an main-2 warteten 1,5 s der letzten 5 s und verloren 12 % ihrer Pakete',
  ],
  [
    'throttled for 28 of the last 30 s; no cell would be better (eu-1: it has fewer spare cores; eu-2: its build does not report usage)',
    '28 der letzten 30 s gedrosselt; keine Zelle wäre besser (eu-1: die Zelle hat weniger freie Prozessorkerne; eu-2: die Version der Zelle meldet keine Nutzung)',
  ],
  [
    'no cell can accept workspace acme:\neu-2: no, posts/s: 79.5 in use plus 2 expected exceeds 80 (100 minus 20% headroom); the workspace is pinned to cell eu-1\n',
    'Keine Zelle kann Workspace acme aufnehmen:\neu-2: nein, Nachrichten/s: 79,5 belegt plus 2 erwartet übersteigt 80 (100 abzüglich 20 % Reserve); der Workspace ist an Zelle eu-1 gebunden\n',
  ],
] as const

test.for(sentences)('translates %j', ([english, german]) => {
  expect(translateParts(english, de)).toEqual([{ text: german }])
  expect(translateParts(english, en)).toEqual([{ text: english, lang: 'en' }])
})

test('only a clause without a translation is marked as English', () => {
  expect(translateParts('etcd: a later release says this; and this; see: parley events', de)).toEqual([
    { text: 'etcd: a later release says this; and this; ', lang: 'en' },
    { text: 'siehe: parley events' },
  ])
  expect(serverText('', de)).toBe('')
})

test('every format is one clause, and is the one that matches its own texts', () => {
  for (const [format, translation] of Object.entries(table)) {
    const text = format.replaceAll('%q', '"7"').replace(/%[sdn]/g, '7')
    const want = translation.replace(/\{\d(:translate)?\}/g, '7')
    expect.soft(lookUp(table, text), format).toBe(want)
    expect.soft(serverText(text, de).toLowerCase(), format).toBe(want.toLowerCase())
  }
})

test('an error is translated, or else attributed to the control plane', () => {
  const inUse = new ApiError('region eu is in use by cell eu-1; first run: parley cell delete eu-1', 'conflict')
  expect(errorText(inUse, de)).toBe(
    'Region eu wird noch verwendet von Zelle eu-1; führe zuerst aus: parley cell delete eu-1',
  )
  expect(errorText(new ApiError('a later error', 'conflict'), de)).toBe('Die Control Plane meldet: a later error')
})

test('a command at the end of a text is marked as code', () => {
  expect(markCommand('start it, or run: parley node remove main-2')).toBe(
    'start it, or run: `parley node remove main-2`',
  )
  expect(markCommand('etcd: slow')).toBe('etcd: slow')
})
