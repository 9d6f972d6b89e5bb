import { availableParallelism } from 'node:os'
import { defaultExclude, defineConfig } from 'vitest/config'

const { MEASURE, SHORT } = process.env
const slow = ['balancer.test.ts', 'screens.test.ts', 'screens.scroll.test.ts']

export default defineConfig({
  test: {
    include: MEASURE ? ['**/*.measure.ts'] : ['**/*.test.ts'],
    exclude: [...defaultExclude, ...(SHORT ? slow : [])],
    // Each file has its own cluster and browser, and keeps about one core busy.
    maxWorkers: Math.min(availableParallelism(), 4),
    testTimeout: 180_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 30_000 } },
  },
})
