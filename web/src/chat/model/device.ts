/** Returns a readable name for this browser and operating system. */
export function deviceName(): string {
  const agent = navigator.userAgent
  const found = (names: [RegExp, string][]) => names.find(([is]) => is.test(agent))?.[1] ?? ''
  const name = found([
    [/Firefox/, 'Firefox'],
    [/Edg\//, 'Edge'],
    [/OPR\//, 'Opera'],
    [/Chrome|Chromium/, 'Chrome'],
    [/Safari/, 'Safari'],
  ])
  const system = found([
    [/Android/, 'Android'],
    [/iPhone|iPad/, 'iOS'],
    [/Windows/, 'Windows'],
    [/Mac OS/, 'macOS'],
    [/Linux/, 'Linux'],
  ])
  return [name || 'Browser', system].filter(Boolean).join(', ')
}

/** Returns the localStorage key of the ID under which this browser receives a workspace's push messages. */
export function pushDeviceKey(workspaceId: string): string {
  return `parley.device.${workspaceId}`
}
