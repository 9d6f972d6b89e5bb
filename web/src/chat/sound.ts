/** A burst of messages plays one sound per this interval. */
const intervalMs = 2_000
/** How long a tab keeps other tabs from playing the sound of the same message. */
const claimMs = 10_000
/** The time in which a tab that shows the conversation can claim the message first. */
const headStartMs = 200
const claimKey = 'parley.sound'

let context: AudioContext | undefined
let playedAt = 0

/**
 * Plays the sound for a message, in only one of the browser's tabs. If `seen` is set, the user is reading the
 * conversation in this tab, and no tab plays it.
 */
export async function announce(messageId: string, seen: boolean): Promise<void> {
  if (seen) return void (await claim(messageId))
  const audio = startAudio()
  await wait(headStartMs)
  // Browsers keep a tab silent until the user has interacted with it. It must leave the message to another tab.
  if (audio.state !== 'running' || !(await claim(messageId)) || Date.now() - playedAt < intervalMs) return
  playSound()
}

/** Plays two short rising notes. */
export function playSound(): void {
  const audio = startAudio()
  playedAt = Date.now()
  for (const [i, frequency] of [660, 880].entries()) {
    const start = audio.currentTime + 0.02 + i * 0.11
    const [tone, volume] = [new OscillatorNode(audio, { frequency }), new GainNode(audio, { gain: 0 })]
    volume.gain.setValueAtTime(0, start).linearRampToValueAtTime(0.15, start + 0.01)
    volume.gain.exponentialRampToValueAtTime(0.001, start + 0.3)
    tone.connect(volume).connect(audio.destination)
    tone.start(start)
    tone.stop(start + 0.3)
  }
}

function startAudio(): AudioContext {
  context ??= new AudioContext()
  void context.resume()
  return context
}

/** Reports whether this tab is the first to handle a message. */
async function claim(messageId: string): Promise<boolean> {
  // Web Locks are unavailable on remote plain-HTTP origins. Two tabs can then both win, but rarely.
  if (!navigator.locks) {
    const first = localStorage.getItem(claimKey) !== messageId
    localStorage.setItem(claimKey, messageId)
    return first
  }
  return new Promise((resolve, reject) => {
    const hold = (lock: Lock | null) => {
      resolve(!!lock)
      return lock && wait(claimMs)
    }
    navigator.locks.request(`${claimKey}.${messageId}`, { ifAvailable: true }, hold).catch(reject)
  })
}

function wait(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
