import { svelte } from '@sveltejs/vite-plugin-svelte'
import { svelteTesting } from '@testing-library/svelte/vite'
import { defineConfig } from 'vitest/config'

export default defineConfig({
  plugins: [svelte(), svelteTesting()],
  test: { include: ['src/**/*.test.ts'], environment: 'jsdom', testTimeout: 60_000, hookTimeout: 60_000 },
})
