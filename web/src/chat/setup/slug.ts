/** Returns the slug that the server derives from a workspace's name; see slugOf in app/serve. */
export function slugOf(name: string): string {
  // Upper case first turns ß into ss, as the server's case folding does. That leaves the dotless i alone.
  const folded = name.normalize('NFKD').replaceAll('ı', ' ').toLowerCase().toUpperCase().toLowerCase()
  const words = folded.replace(/[\p{Mn}'’]/gu, '').match(/[a-z\d]+/g) ?? []
  return words.join('-').slice(0, 40).replace(/-$/, '') || 'workspace'
}
