import { Pools, responds, SilenceCheck, type Origin } from './pools'

/** The browser's network APIs. Tests replace them with fakes. */
export interface Transport extends Origin {
  socket: (url: string, protocols?: string[]) => WebSocket
}

/** An entry of `GET /api/v1/edges`. */
export interface WireEdge {
  id: string
  region: string
  url: string
  machine_url?: string
}

/** The most URLs that a page uses in a large cluster, and the most regions that it measures. */
const maxEdges = 8
const maxProbedRegions = 16
/** The gain in round-trip time for which a page leaves a working edge. */
const nearerByMs = 20

/**
 * The known edges in the order in which to try them. At first that is the page's own origin, which several machines may
 * share. All workspaces use one list, so that when one finds an edge down, the others avoid it too.
 */
export class Edges {
  #order: string[]
  #listed: (WireEdge & { own: string })[] = []
  /** The edges that did not respond while another did. */
  readonly #silent = new Set<string>()
  readonly #check = new SilenceCheck()
  /** The connections to the page's own origin. */
  readonly pools: Pools
  /** Called when a nearer edge has become the first choice. */
  readonly onNearer = new Set<() => void>()

  constructor(readonly transport: Transport) {
    this.pools = new Pools(transport)
    this.#order = [transport.origin]
  }

  get all(): readonly string[] {
    return this.#order
  }

  get first(): string {
    return this.#order[0] ?? this.transport.origin
  }

  includes(origin: string): boolean {
    return this.isOwn(origin) || this.#listed.some((e) => e.own === origin || e.url === origin)
  }

  isOwn(edge: string): boolean {
    return edge === this.transport.origin
  }

  /** Makes an edge the first choice after it has responded. */
  prefer(edge: string): void {
    this.#silent.delete(edge)
    this.#moveToEnd((e) => e !== edge)
  }

  /** Makes an edge the last choice, together with the machine that was behind it, if its ID is known. */
  avoid(edge: string, id?: string): void {
    const machine = this.#listed.find((e) => e.id === id)?.own
    this.#moveToEnd((e) => e === machine)
    this.#moveToEnd((e) => e === edge)
  }

  #moveToEnd(matches: (edge: string) => boolean): void {
    this.#order = [...this.#order.filter((e) => !matches(e)), ...this.#order.filter(matches)]
  }

  /** Records that another edge has replaced a silent one. */
  abandon(edge: string): void {
    if (edge !== this.first) this.#silent.add(edge)
  }

  /** Reports whether the requests that wait for an edge should be repeated elsewhere. */
  isAbandoned(edge: string): boolean {
    return edge !== this.first && this.#silent.has(edge)
  }

  /** Changes to another edge if the first choice is silent and that one responds. */
  async check(): Promise<void> {
    const [used = '', ...others] = this.#order
    // One of the others may be the machine behind the page's own origin.
    const probeOthers = () =>
      Promise.any(others.slice(0, 2).map(async (e) => ((await this.#responds(e)) ? e : Promise.reject(new Error(e)))))
    const other = await this.#check.run(() => this.#responds(used), probeOthers)
    if (!other || this.first !== used) return
    this.avoid(used)
    this.prefer(other)
    this.abandon(used)
  }

  #responds(edge: string): Promise<boolean> {
    return responds(this.transport, edge, this.isOwn(edge) ? this.pools.current : 'omit')
  }

  /** Replaces the list, and orders it by distance if machines in several regions have URLs of their own. */
  async update(edges: readonly WireEdge[]): Promise<void> {
    const { origin } = this.transport
    // The order is random, so that the users of a lost machine spread over the others. Credentials never leave TLS.
    this.#listed = edges
      .map((e) => ({ ...e, own: (e.machine_url || e.url).replace(/\/+$/, ''), rank: Math.random() }))
      .filter((e) => (origin.startsWith('https:') ? /^https:/ : /^https?:/).test(e.own))
      .sort((a, b) => a.rank - b.rank)
    this.#setOrder(this.first)
    const regions = [...new Set(this.#listed.filter((e) => e.machine_url).map((e) => e.region))]
    if (regions.length < 2) return
    const used = this.first
    const [usedMs = 0, ...regionMs] = await Promise.all([
      this.#roundTripMs([used]),
      ...regions
        .slice(0, maxProbedRegions)
        .map((r) => this.#roundTripMs(this.#listed.filter((e) => e.region === r).map((e) => e.own))),
    ])
    const distance = (e?: WireEdge) => regionMs[regions.indexOf(e?.region ?? '')] ?? Number.MAX_VALUE
    const [nearest] = this.#listed.sort((a, b) => distance(a) - distance(b))
    const moves = nearest && this.first === used && distance(nearest) + nearerByMs <= usedMs
    this.#setOrder(moves ? nearest.own : this.first)
    if (moves) for (const listener of this.onNearer) listener()
  }

  #setOrder(first: string): void {
    const all = new Set([...this.#listed.slice(0, maxEdges - 1).map((e) => e.own), this.transport.origin])
    this.#order = [...new Set([this.includes(first) ? first : this.transport.origin, ...all])]
  }

  /** Returns the round-trip time of the first of two edges that responds. The first sample includes the handshake. */
  async #roundTripMs(edges: string[]): Promise<number> {
    let best = Number.MAX_VALUE
    for (const edge of edges.slice(0, 2)) {
      for (let sample = 0; sample < 3; sample++) {
        const began = Date.now()
        if (!(await this.#responds(edge))) break
        best = Math.min(best, Date.now() - began)
      }
      if (best < Number.MAX_VALUE) break
    }
    return best
  }
}
