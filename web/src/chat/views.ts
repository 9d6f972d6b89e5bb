import { AtSign, Bookmark, MessagesSquare, type IconNode } from 'lucide'
import type { View } from './route'

export const viewIcons: Record<View, IconNode> = { threads: MessagesSquare, mentions: AtSign, saved: Bookmark }
