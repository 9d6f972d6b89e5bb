/** Returns only the fields that the user changed, so that saving a form preserves concurrent changes to the others. */
export function changedFields<T extends object>(before: T, after: T): Partial<T> | undefined {
  const changed = Object.entries(after).filter(
    ([key, value]) => JSON.stringify(value) !== JSON.stringify(before[key as keyof T]),
  )
  return changed.length > 0 ? (Object.fromEntries(changed) as Partial<T>) : undefined
}
