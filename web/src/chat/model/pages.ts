import type { HttpClient, RequestOptions } from './types'

/** Loads every page of a list. The server ends a page early if its items are large. */
export async function allPages<P>(api: HttpClient, path: string, query?: RequestOptions['query']): Promise<P[]> {
  const pages: P[] = []
  let after: string | undefined
  do {
    const page = await api.get<P & { next?: string }>(path, { ...query, after })
    pages.push(page)
    after = page.next
  } while (after)
  return pages
}
