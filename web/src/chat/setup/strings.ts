import { bundledStrings } from '../../ui/language.svelte'

const en = {
  title: 'Create your workspace',
  intro: 'Name the workspace first. You then create your own account, which becomes its owner.',
  name: 'Workspace name',
  nameHint: 'Usually the name of your company or team.',
  nameMissing: 'Enter a name.',
  slug: (slug: string) => `Its short name for links and commands is ${slug}.`,
  slugPending: 'It also gets a short name for links and commands.',
  create: 'Create workspace',
  resume: 'The workspace exists, but it has no owner yet.',
  createAccount: 'Create your account',
  used: 'Parley is already set up',
  usedHint: 'This link has been used. Sign in, or ask an admin for an invitation.',
  invalid: 'This setup link is not valid. Copy the whole link that parley serve printed when it last started.',
}

const de: typeof en = {
  title: 'Workspace erstellen',
  intro: 'Gib zuerst dem Workspace einen Namen. Danach erstellst du dein eigenes Konto, dem der Workspace gehört.',
  name: 'Name des Workspace',
  nameHint: 'Meist der Name deiner Firma oder deines Teams.',
  nameMissing: 'Gib einen Namen ein.',
  slug: (slug) => `Sein Kurzname für Links und Befehle ist ${slug}.`,
  slugPending: 'Er erhält auch einen Kurznamen für Links und Befehle.',
  create: 'Workspace erstellen',
  resume: 'Der Workspace existiert, hat aber noch keinen Inhaber.',
  createAccount: 'Konto erstellen',
  used: 'Parley ist bereits eingerichtet',
  usedHint: 'Dieser Link wurde schon verwendet. Melde dich an oder bitte einen Admin um eine Einladung.',
  invalid:
    'Dieser Einrichtungslink ist ungültig. Kopiere den ganzen Link, den parley serve beim letzten Start ausgegeben hat.',
}

export const s = bundledStrings(en, de)
