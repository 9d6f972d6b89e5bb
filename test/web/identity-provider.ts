import { execFileSync } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { createServer, type IncomingMessage, type RequestListener, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { fileURLToPath, pathToFileURL } from 'node:url'

/** The part of the npm package oidc-provider that the tests use. */
interface Provider {
  callback(): RequestListener
  interactionDetails(req: IncomingMessage, res: ServerResponse): Promise<{ params: { scope: string } }>
  interactionFinished(req: IncomingMessage, res: ServerResponse, result: object): Promise<void>
  Grant: new (owner: object) => { addOIDCScope(scope: string): void; save(): Promise<string> }
}

/**
 * An independent OpenID Connect provider. It requires PKCE and sends the email address only from UserInfo. Its sign-in
 * page accepts any address, and treats one as verified unless it starts with "unverified".
 */
export class IdentityProvider {
  readonly clientId = 'parley'
  readonly clientSecret = 'a secret+with/symbols'
  readonly #server = createServer()
  issuer = ''

  async open(redirectUri: string): Promise<void> {
    const engines = fileURLToPath(new URL('../../tools/engines/engines', import.meta.url))
    const main = execFileSync(engines, ['path', 'oidc-provider'], { encoding: 'utf8' }).trim()
    const module = (await import(pathToFileURL(main).href)) as { default: new (...args: unknown[]) => Provider }
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve))
    this.issuer = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
    const provider = new module.default(this.issuer, {
      clients: [{ client_id: this.clientId, client_secret: this.clientSecret, redirect_uris: [redirectUri] }],
      jwks: { keys: [generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })] },
      pkce: { required: () => true },
      // The built-in pages load a font from the internet.
      features: { devInteractions: { enabled: false } },
      renderError: (ctx: { body: string }, out: object) => void (ctx.body = JSON.stringify(out)),
      claims: { email: ['email', 'email_verified'], profile: ['name'] },
      ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
      findAccount: (_: unknown, email: string) => ({
        accountId: email,
        claims: () => ({ sub: email, email, email_verified: !email.startsWith('unverified'), name: 'Ida Provider' }),
      }),
    })
    const serve = provider.callback()
    this.#server.on('request', (req, res) => {
      if (req.url?.startsWith('/interaction/')) void this.#signIn(provider, req, res)
      else serve(req, res)
    })
  }

  async #signIn(provider: Provider, req: IncomingMessage, res: ServerResponse): Promise<void> {
    const accountId = new URL(req.url ?? '', this.issuer).searchParams.get('email')
    if (!accountId) {
      res.setHeader('Content-Type', 'text/html')
      return void res.end('<form><label>Provider account <input name="email"></label></form>')
    }
    const grant = new provider.Grant({ accountId, clientId: this.clientId })
    grant.addOIDCScope((await provider.interactionDetails(req, res)).params.scope)
    await provider.interactionFinished(req, res, { login: { accountId }, consent: { grantId: await grant.save() } })
  }

  close(): void {
    this.#server.close()
    this.#server.closeAllConnections()
  }
}
