import { defineConfig } from 'vitest/config'

// Run test files sequentially, so that only one cluster and one browser run at a time.
export default defineConfig({
  test: {
    include: process.env.MEASURE ? ['**/*.measure.ts'] : ['**/*.test.ts'],
    fileParallelism: false,
    testTimeout: 60_000,
    hookTimeout: 120_000,
  },
})
