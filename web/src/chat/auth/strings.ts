import { bundledStrings } from '../../ui/language.svelte'

const en = {
  // Sign-in
  workspace: 'Workspace',
  workspaceHint: 'Its short name, such as acme. You can also paste an invitation or a sign-in link.',
  noWorkspace: 'This server has no workspace with that name. Check the spelling, or ask a colleague for a link.',
  otherWorkspace: 'Choose another workspace',
  login: 'Email address or username',
  email: 'Email address',
  password: 'Password',
  orPassword: 'Or use your password:',
  ownerPassword: 'Owners: sign in with a password',
  useLink: 'Use a sign-in link',
  backToSignIn: 'Back to sign-in',
  goToSignIn: 'Go to sign-in',
  locked:
    'This workspace is locked after a failover or a restore from backup. You can sign in again when an admin has reviewed and unlocked it. Admins: ask the operator for a sign-in link.',
  sessionEnded: 'Your session has ended. Sign in again to continue.',
  tooSlow: 'This sign-in has expired. Enter your password again.',
  removeData: 'Remove this workspace’s data from this browser',

  // Single sign-on
  continueWith: (provider?: string) => `Continue with ${provider || 'single sign-on'}`,
  signingIn: 'Signing you in…',
  ssoFailed: 'Single sign-on failed',
  otherAccount: 'Use a different account',
  otherBrowser: 'This sign-in was started in another browser, or it has already been used. Start again here.',
  storageBlocked: 'Single sign-on needs to store data in this browser. Allow site data for Parley and try again.',

  // Invitations
  join: (workspace: string) => `Join ${workspace}`,
  roles: { owner: 'an owner', admin: 'an admin', member: 'a member', guest: 'a guest' },
  invited: (by: string | undefined, role: string) =>
    by ? `${by} invited you to join as ${role}.` : `You’re joining as ${role}.`,
  claim: (displayName: string, name: string) => `Your account ${displayName} (@${name}) and its messages are ready.`,
  useAccount: (email: string) => `Use the account that has the address ${email}.`,
  orNewPassword: 'Or choose a password:',
  fullName: 'Full name',
  userName: 'Username (optional)',
  userNameHint: 'For @mentions. By default, it comes from your email address.',
  createAccount: 'Create account',
  deadInvitation: {
    used: {
      title: 'This invitation was already used',
      text: 'If you accepted it, sign in. Otherwise, ask a workspace admin for a new one.',
    },
    expired: { title: 'This invitation has expired', text: 'Ask a workspace admin for a new one.' },
    revoked: { title: 'This invitation was withdrawn', text: 'Look for a newer one, or ask a workspace admin.' },
    unknown: {
      title: 'This invitation doesn’t work',
      text: 'The link is incomplete, or a newer invitation has replaced it. Copy the whole link, or ask a workspace admin for a new one.',
    },
  },

  // Passwords
  forgot: 'Forgot your password?',
  resetTitle: 'Reset your password',
  resetHelp: 'Enter your email address to get a link for choosing a new password.',
  resetByAdmin: 'This server doesn’t send email. Ask a workspace admin for a password reset link.',
  sendReset: 'Send reset link',
  resetSent: (email: string) =>
    `If ${email} belongs to an account, a link is on its way. If it doesn’t arrive, check your spam folder or ask a workspace admin.`,
  choosePassword: 'Choose a new password',
  resetFor: (login: string, workspace: string) =>
    `This sets the password of ${login} in ${workspace}, and signs you out everywhere else.`,
  deadReset: {
    title: 'This reset link doesn’t work',
    text: 'It has expired, was already used, or is incomplete. Request a new one on the sign-in page.',
  },
  newPassword: 'New password',
  currentPassword: 'Current password',
  passwordHint: (min: number) => `At least ${min} characters. Several unrelated words work well.`,
  showPassword: 'Show password',
  setPassword: 'Set password',
  changePassword: 'Change password',
  passwordChanged: 'Your password is saved, and your other sessions have ended.',

  // Second factor
  twoFactor: 'Two-factor authentication',
  codeLabel: { totp: 'Authentication code', recovery: 'Recovery code', either: 'Authentication or recovery code' },
  codeHelp: {
    totp: 'Enter the six-digit code from your authenticator app.',
    recovery: 'Enter one of the recovery codes that you saved. Each works once.',
  },
  useRecovery: 'Use a recovery code',
  useAuthenticator: 'Use your authenticator app',
  lostCodes: 'No codes left? Ask a workspace admin to reset your two-factor authentication.',
  enrollTitle: 'Set up two-factor authentication',
  enrollRequired: 'This workspace requires it for signing in with a password.',
  scan: 'Scan the QR code with an authenticator app, or enter the setup key there. Then enter the code that the app shows.',
  qrCode: 'QR code of the setup key',
  openAuthenticator: 'Open an authenticator app on this device',
  setupKey: 'Setup key',
  turnOn: 'Turn on',
  turnOff: 'Turn off',
  turnOffHelp: 'Your password alone will be enough to sign in.',
  replaceHelp: 'You will be signed out everywhere. When you sign in again, you set up a new authenticator app.',
  turnedOff: 'Two-factor authentication is off.',
  recoveryCodes: 'Recovery codes',
  saveCodes: 'Save your recovery codes',
  recoveryHelp:
    'If you lose your authenticator app, each of these codes lets you sign in once. Keep them in a safe place. They won’t be shown again.',
  download: 'Download',
  savedCodes: 'I’ve saved the codes',
  newCodes: 'Create new codes',
  newCodesHelp: 'Your current recovery codes will stop working.',

  // Security settings
  security: 'Security',
  managedBySso: 'You sign in with single sign-on. Your identity provider manages your password and second factor.',
  signInWith: (login: string) => `You sign in as ${login}.`,
  noPassword: 'Not set',
  passwordFirst: 'Set a password first. Two-factor authentication protects it.',
  on: 'On',
  off: 'Off',
  requiredOn: 'On, as this workspace requires',
  codesLeft: (n: number) => `${n} left`,
  change: 'Change',
  setUp: 'Set up',
  replace: 'Replace',

  // Terminal
  confirmed: 'Confirmed',
  unconfirmed: 'Not confirmed. It gets no notifications and can’t reset your password.',
  sendConfirmation: 'Send link',
  confirmSent: (email: string) => `A confirmation link is on its way to ${email}.`,
  confirmTitle: 'Confirm your email address',
  confirmHelp: (email: string, name: string, workspace: string) =>
    `This confirms ${email} for ${name} in ${workspace}.`,
  confirmWarning:
    'Continue only if this mailbox is yours. It will get the text of your messages and can reset your password.',
  confirmAction: 'Confirm address',
  confirmDone: (email: string) => `${email} is confirmed.`,
  sso: 'Single sign-on',
  linked: 'Linked',
  notLinked: 'Not linked',
  link: 'Link account',
  linkHelp: 'Sign in at your identity provider next. That account can then sign in as you.',
  terminalTitle: 'Sign in a terminal',
  terminalHelp: (user: string, workspace: string) =>
    `Enter the code that “parley login” shows. The terminal gets full access to ${workspace} as ${user}.`,
  terminalWarning:
    'Only enter a code from your own terminal. Anyone who sends you a code is trying to take your account.',
  terminalCode: 'Code',
  terminalConfirm: 'Sign in the terminal',
  terminalDone: 'The code is confirmed. You can close this page and return to your terminal.',
}

const de: typeof en = {
  workspace: 'Workspace',
  workspaceHint: 'Sein Kurzname, etwa acme. Du kannst auch eine Einladung oder einen Anmeldelink einfügen.',
  noWorkspace:
    'Auf diesem Server gibt es keinen Workspace mit diesem Namen. Prüfe die Schreibweise oder bitte um einen Link.',
  otherWorkspace: 'Anderen Workspace wählen',
  login: 'E-Mail-Adresse oder Benutzername',
  email: 'E-Mail-Adresse',
  password: 'Passwort',
  orPassword: 'Oder verwende dein Passwort:',
  ownerPassword: 'Inhaber: mit Passwort anmelden',
  useLink: 'Anmeldelink verwenden',
  backToSignIn: 'Zurück zur Anmeldung',
  goToSignIn: 'Zur Anmeldung',
  locked:
    'Dieser Workspace ist nach einem Failover oder einer Wiederherstellung gesperrt. Du kannst dich wieder anmelden, sobald ein Admin ihn geprüft und entsperrt hat. Admins: Bitte den Betreiber um einen Anmeldelink.',
  sessionEnded: 'Deine Sitzung ist beendet. Melde dich erneut an.',
  tooSlow: 'Diese Anmeldung ist abgelaufen. Gib dein Passwort erneut ein.',
  removeData: 'Daten dieses Workspace aus diesem Browser entfernen',

  continueWith: (provider) => `Weiter mit ${provider || 'Single Sign-on'}`,
  signingIn: 'Du wirst angemeldet …',
  ssoFailed: 'Single Sign-on fehlgeschlagen',
  otherAccount: 'Anderes Konto verwenden',
  otherBrowser: 'Diese Anmeldung wurde in einem anderen Browser begonnen oder schon verwendet. Beginne hier erneut.',
  storageBlocked:
    'Single Sign-on muss Daten in diesem Browser speichern. Erlaube Websitedaten für Parley und versuche es erneut.',

  join: (workspace) => `${workspace} beitreten`,
  roles: { owner: 'Inhaber', admin: 'Admin', member: 'Mitglied', guest: 'Gast' },
  invited: (by, role) => (by ? `${by} hat dich als ${role} eingeladen.` : `Du trittst als ${role} bei.`),
  claim: (displayName, name) => `Dein Konto ${displayName} (@${name}) und seine Nachrichten stehen bereit.`,
  useAccount: (email) => `Verwende das Konto mit der Adresse ${email}.`,
  orNewPassword: 'Oder wähle ein Passwort:',
  fullName: 'Vollständiger Name',
  userName: 'Benutzername (optional)',
  userNameHint: 'Für @Erwähnungen. Ohne Angabe wird er aus deiner E-Mail-Adresse gebildet.',
  createAccount: 'Konto erstellen',
  deadInvitation: {
    used: {
      title: 'Diese Einladung wurde schon verwendet',
      text: 'Wenn du sie angenommen hast, melde dich an. Bitte sonst einen Workspace-Admin um eine neue.',
    },
    expired: { title: 'Diese Einladung ist abgelaufen', text: 'Bitte einen Workspace-Admin um eine neue.' },
    revoked: {
      title: 'Diese Einladung wurde zurückgezogen',
      text: 'Suche nach einer neueren oder frage einen Workspace-Admin.',
    },
    unknown: {
      title: 'Diese Einladung funktioniert nicht',
      text: 'Der Link ist unvollständig oder wurde durch eine neuere Einladung ersetzt. Kopiere den ganzen Link oder bitte einen Workspace-Admin um einen neuen.',
    },
  },

  forgot: 'Passwort vergessen?',
  resetTitle: 'Passwort zurücksetzen',
  resetHelp: 'Gib deine E-Mail-Adresse ein, um einen Link für ein neues Passwort zu erhalten.',
  resetByAdmin: 'Dieser Server versendet keine E-Mails. Bitte einen Workspace-Admin um einen Link zum Zurücksetzen.',
  sendReset: 'Link senden',
  resetSent: (email) =>
    `Wenn ${email} zu einem Konto gehört, ist ein Link unterwegs. Kommt er nicht an, prüfe deinen Spam-Ordner oder frage einen Workspace-Admin.`,
  choosePassword: 'Neues Passwort wählen',
  resetFor: (login, workspace) =>
    `Damit legst du das Passwort von ${login} in ${workspace} fest und wirst überall sonst abgemeldet.`,
  deadReset: {
    title: 'Dieser Link funktioniert nicht',
    text: 'Er ist abgelaufen, unvollständig oder wurde schon verwendet. Fordere auf der Anmeldeseite einen neuen an.',
  },
  newPassword: 'Neues Passwort',
  currentPassword: 'Aktuelles Passwort',
  passwordHint: (min) => `Mindestens ${min} Zeichen. Mehrere unzusammenhängende Wörter eignen sich gut.`,
  showPassword: 'Passwort anzeigen',
  setPassword: 'Passwort festlegen',
  changePassword: 'Passwort ändern',
  passwordChanged: 'Dein Passwort ist gespeichert, und deine anderen Sitzungen sind beendet.',

  twoFactor: 'Zwei-Faktor-Authentifizierung',
  codeLabel: {
    totp: 'Bestätigungscode',
    recovery: 'Wiederherstellungscode',
    either: 'Bestätigungs- oder Wiederherstellungscode',
  },
  codeHelp: {
    totp: 'Gib den sechsstelligen Code aus deiner Authenticator-App ein.',
    recovery: 'Gib einen deiner gespeicherten Wiederherstellungscodes ein. Jeder gilt einmal.',
  },
  useRecovery: 'Wiederherstellungscode verwenden',
  useAuthenticator: 'Authenticator-App verwenden',
  lostCodes: 'Keine Codes mehr? Bitte einen Workspace-Admin, deine Zwei-Faktor-Authentifizierung zurückzusetzen.',
  enrollTitle: 'Zwei-Faktor-Authentifizierung einrichten',
  enrollRequired: 'Dieser Workspace verlangt sie für die Anmeldung mit Passwort.',
  scan: 'Scanne den QR-Code mit einer Authenticator-App oder gib dort den Einrichtungsschlüssel ein. Gib dann den Code ein, den die App anzeigt.',
  qrCode: 'QR-Code des Einrichtungsschlüssels',
  openAuthenticator: 'Authenticator-App auf diesem Gerät öffnen',
  setupKey: 'Einrichtungsschlüssel',
  turnOn: 'Einschalten',
  turnOff: 'Ausschalten',
  turnOffHelp: 'Zum Anmelden genügt dann dein Passwort.',
  replaceHelp: 'Du wirst überall abgemeldet. Bei der nächsten Anmeldung richtest du eine neue Authenticator-App ein.',
  turnedOff: 'Die Zwei-Faktor-Authentifizierung ist ausgeschaltet.',
  recoveryCodes: 'Wiederherstellungscodes',
  saveCodes: 'Wiederherstellungscodes speichern',
  recoveryHelp:
    'Wenn du deine Authenticator-App verlierst, kannst du dich mit jedem dieser Codes einmal anmelden. Bewahre sie sicher auf. Sie werden nicht noch einmal angezeigt.',
  download: 'Herunterladen',
  savedCodes: 'Ich habe die Codes gespeichert',
  newCodes: 'Neue Codes erstellen',
  newCodesHelp: 'Deine bisherigen Wiederherstellungscodes werden ungültig.',

  security: 'Sicherheit',
  managedBySso:
    'Du meldest dich mit Single Sign-on an. Dein Identitätsanbieter verwaltet dein Passwort und deinen zweiten Faktor.',
  signInWith: (login) => `Du meldest dich als ${login} an.`,
  noPassword: 'Nicht festgelegt',
  passwordFirst: 'Lege zuerst ein Passwort fest. Die Zwei-Faktor-Authentifizierung schützt es.',
  on: 'Ein',
  off: 'Aus',
  requiredOn: 'Ein, wie es dieser Workspace verlangt',
  codesLeft: (n) => `${n} übrig`,
  change: 'Ändern',
  setUp: 'Einrichten',
  replace: 'Ersetzen',

  confirmed: 'Bestätigt',
  unconfirmed: 'Nicht bestätigt. Sie erhält keine Benachrichtigungen und kann dein Passwort nicht zurücksetzen.',
  sendConfirmation: 'Link senden',
  confirmSent: (email) => `Ein Bestätigungslink ist an ${email} unterwegs.`,
  confirmTitle: 'E-Mail-Adresse bestätigen',
  confirmHelp: (email, name, workspace) => `Damit bestätigst du ${email} für ${name} in ${workspace}.`,
  confirmWarning:
    'Fahre nur fort, wenn dieses Postfach dir gehört. Es erhält den Text deiner Nachrichten und kann dein Passwort zurücksetzen.',
  confirmAction: 'Adresse bestätigen',
  confirmDone: (email) => `${email} ist bestätigt.`,
  sso: 'Single Sign-on',
  linked: 'Verknüpft',
  notLinked: 'Nicht verknüpft',
  link: 'Konto verknüpfen',
  linkHelp: 'Melde dich als Nächstes bei deinem Identitätsanbieter an. Dieses Konto kann sich dann als du anmelden.',
  terminalTitle: 'Terminal anmelden',
  terminalHelp: (user, workspace) =>
    `Gib den Code ein, den „parley login“ anzeigt. Das Terminal erhält als ${user} vollen Zugriff auf ${workspace}.`,
  terminalWarning:
    'Gib nur einen Code aus deinem eigenen Terminal ein. Wer dir einen Code schickt, will dein Konto übernehmen.',
  terminalCode: 'Code',
  terminalConfirm: 'Terminal anmelden',
  terminalDone: 'Der Code ist bestätigt. Du kannst diese Seite schließen und zu deinem Terminal zurückkehren.',
}

/** The strings of the sign-in pages and the security settings. */
export const s = bundledStrings(en, de)
