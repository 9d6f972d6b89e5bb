import { connect, createServer, type AddressInfo, type Socket } from "node:net";

/** `slow` delays all data, `silent` accepts connections and never responds, and `offline` closes them. */
export type Condition = "good" | "slow" | "silent" | "offline";

/** A TCP proxy to an edge that simulates a phone's network. */
export class MobileNetwork {
  url = "";
  /** The number of bytes that the browser has received since the condition changed. */
  received = 0;
  #condition: Condition = "good";
  readonly #sockets = new Set<Socket>();
  readonly #server = createServer((near) => {
    this.#track(near);
    if (this.#condition === "offline") return void near.destroy();
    if (this.#condition === "silent") return void near.resume();
    const far = this.#track(
      connect(Number(new URL(this.edge).port), "127.0.0.1"),
    );
    const latencyMs = this.#condition === "slow" ? this.slowLatencyMs : 0;
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      const deliver = (data: Buffer) => {
        if (!to.writable) return;
        if (to === near) this.received += data.length;
        to.write(data);
      };
      from.on("data", (data: Buffer) =>
        setTimeout(() => deliver(data), latencyMs),
      );
      from.on("close", () => setTimeout(() => to.end(), latencyMs));
    }
  });

  constructor(
    readonly edge: string,
    readonly slowLatencyMs = 700,
  ) {}

  #track(socket: Socket): Socket {
    this.#sockets.add(socket);
    return socket
      .on("error", () => undefined)
      .on("close", () => this.#sockets.delete(socket));
  }

  async open(): Promise<this> {
    await new Promise<void>((resolve) =>
      this.#server.listen(0, "127.0.0.1", resolve),
    );
    this.url = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
    return this;
  }

  /** Changes the condition and closes the existing connections. */
  set(condition: Condition): void {
    this.#condition = condition;
    this.received = 0;
    for (const socket of this.#sockets) socket.destroy();
  }

  close(): void {
    this.set("offline");
    this.#server.close();
  }
}
