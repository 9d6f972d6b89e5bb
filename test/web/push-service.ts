import { createECDH, randomBytes } from 'node:crypto'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
// @ts-expect-error The package has no type declarations.
import ece from 'http_ece'
import type { BrowserContext } from 'playwright-core'

/** A Web Push service on loopback with one subscription. It decrypts messages with the http_ece package. */
export class PushService {
  /** The decrypted messages, each with the VAPID key that its request named. */
  readonly received: { text: string; vapidKey: string }[] = []
  readonly #privateKey = createECDH('prime256v1')
  readonly #keys = { p256dh: this.#privateKey.generateKeys('base64url'), auth: randomBytes(16).toString('base64url') }
  readonly #server = createServer(async (request, response) => {
    const options = { version: 'aes128gcm', privateKey: this.#privateKey, authSecret: this.#keys.auth }
    const text = String(ece.decrypt(await buffer(request), options))
    this.received.push({ text, vapidKey: /k=([\w-]+)/.exec(request.headers.authorization ?? '')?.[1] ?? '' })
    response.writeHead(201).end()
  })

  async open(): Promise<this> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve))
    return this
  }

  /**
   * Makes the context's pages subscribe to this service instead of the browser vendor's. They store the VAPID key of the
   * subscription in localStorage as `test.vapid`.
   */
  async install(context: BrowserContext): Promise<void> {
    const endpoint = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/subscription`
    await context.addInitScript(
      (json) => {
        if (!('PushManager' in window)) return
        const current = async () => {
          const key = localStorage.getItem('test.vapid')
          const options = { applicationServerKey: Uint8Array.from(atob(key ?? ''), (c) => c.charCodeAt(0)).buffer }
          return key && { options, toJSON: () => json, unsubscribe: () => localStorage.removeItem('test.vapid') }
        }
        Object.assign(PushManager.prototype, {
          getSubscription: current,
          subscribe({ applicationServerKey }: { applicationServerKey: Uint8Array }) {
            localStorage.setItem('test.vapid', btoa(String.fromCharCode(...applicationServerKey)))
            return current()
          },
        })
      },
      { endpoint, keys: this.#keys },
    )
  }

  close(): void {
    this.#server.close()
    this.#server.closeAllConnections()
  }
}
