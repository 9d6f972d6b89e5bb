import { bundledStrings } from '../../ui/language.svelte'

const example = 'https://meet.example.com/{room}'

const en = {
  calls: 'Calls',
  start: 'Start call',
  confirm: (channel: string) => `Everyone in ${channel} will see a link to join. The call opens in a new tab.`,
  confirmDirect: (names: string) => `${names} will get a link to join. The call opens in a new tab.`,
  started: 'Started a call',
  join: 'Join call',
  askAdmin: 'Calls aren’t set up in this workspace. Ask an admin to set them up.',
  notSetUp: 'Calls aren’t set up yet. Enter a link template in the workspace settings.',
  openSettings: 'Open settings',
  about: 'The call button and /call post a link to your video call service, such as a Jitsi server.',
  template: 'Link template',
  templateHint: `For example ${example}. Each call replaces {room} with a random name. Leave it empty to turn calls off.`,
  save: 'Save link template',
  saved: 'Calls are set up. Members see the call button when they reload the page.',
  turnedOff: 'Calls are turned off.',
}

const de: typeof en = {
  calls: 'Anrufe',
  start: 'Anruf starten',
  confirm: (channel) => `Alle in ${channel} sehen einen Link zum Teilnehmen. Der Anruf öffnet sich in einem neuen Tab.`,
  confirmDirect: (names) => `Ein Link zum Teilnehmen geht an ${names}. Der Anruf öffnet sich in einem neuen Tab.`,
  started: 'Hat einen Anruf gestartet',
  join: 'Am Anruf teilnehmen',
  askAdmin: 'Anrufe sind in diesem Workspace nicht eingerichtet. Bitte einen Admin, sie einzurichten.',
  notSetUp: 'Anrufe sind noch nicht eingerichtet. Trage in den Workspace-Einstellungen eine Link-Vorlage ein.',
  openSettings: 'Einstellungen öffnen',
  about: 'Die Anruf-Schaltfläche und /call senden einen Link zu eurem Videodienst, etwa einem Jitsi-Server.',
  template: 'Link-Vorlage',
  templateHint: `Zum Beispiel ${example}. Jeder Anruf ersetzt {room} durch einen zufälligen Namen. Ein leeres Feld schaltet Anrufe aus.`,
  save: 'Link-Vorlage speichern',
  saved: 'Anrufe sind eingerichtet. Mitglieder sehen die Schaltfläche, wenn sie die Seite neu laden.',
  turnedOff: 'Anrufe sind ausgeschaltet.',
}

export const callText = bundledStrings(en, de)
