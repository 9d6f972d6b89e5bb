import type { Block, Inline } from './types'

export type Json = Record<string, unknown>

/** A part of a rich message, ready for display. Every `href` is an http, https or mailto URL. */
export type RichNode =
  | { readonly type: 'text' | 'header'; readonly body: readonly Block[] }
  /** A line of small print. */
  | { readonly type: 'context'; readonly items: readonly (readonly Block[])[] }
  | { readonly type: 'divider' }
  | { readonly type: 'fields'; readonly fields: readonly RichField[] }
  | { readonly type: 'section'; readonly nodes: readonly RichNode[]; readonly accessory: readonly RichNode[] }
  | { readonly type: 'controls'; readonly controls: readonly RichControl[] }
  /** An input block. `nodes` shows it if its control does not work. */
  | { readonly type: 'input'; readonly controls: readonly RichControl[]; readonly nodes: readonly RichNode[] }
  /** `fileId` is set for an uploaded image. */
  | { readonly type: 'image'; readonly label: string; readonly href: string; readonly fileId?: string }
  /** An alert, a card, a video, a plan or a task. */
  | {
      readonly type: 'panel'
      readonly framed: boolean
      readonly state?: PanelState
      readonly nodes: readonly RichNode[]
    }
  /** `start` is the first number of an ordered list. */
  | {
      readonly type: 'list'
      readonly items: readonly (readonly Block[])[]
      readonly indent: number
      readonly start?: number
    }
  /** The first row is the header. */
  | {
      readonly type: 'table'
      readonly rows: readonly (readonly (readonly Block[])[])[]
      readonly align: readonly string[]
    }
  /** `position` counts the message's attachments from 1. */
  | {
      readonly type: 'attachment'
      readonly position: number
      readonly color: string
      readonly nodes: readonly RichNode[]
    }
  /** A notice that the client cannot fully display a block of this Slack type. */
  | { readonly type: 'unsupported'; readonly name: string }

/** The levels of an alert and the statuses of a task. */
export const panelStates = ['info', 'warning', 'error', 'success', 'pending', 'in_progress', 'complete'] as const
export type PanelState = (typeof panelStates)[number]

export interface RichField {
  readonly title: readonly Inline[]
  readonly body: readonly Block[]
  /** True if the field fits beside another one. */
  readonly short: boolean
}

/** A link button if `href` is set, and otherwise an interactive element, which works only for an app. */
export interface RichControl {
  readonly label: readonly Inline[]
  readonly href: string
  readonly style: 'primary' | 'danger' | 'normal'
  readonly element: Json
  /** Undefined for a legacy action of an attachment. */
  readonly block?: Json
}
