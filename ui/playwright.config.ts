import { resolve } from 'node:path';
import { defineConfig } from '@playwright/test';

const FIREFOX = process.env.UI_TEST_FIREFOX;
const env = {
  ...process.env,
  FONTCONFIG_FILE: resolve('tests/support/fonts.conf'),
  LC_ALL: 'C.UTF-8',
  LANGUAGE: 'en_US',
};

// Only `./task test --long` runs these. The others visit every page, and do each main job once.
const LONG = [
  /(access|acts|cluster|failures|move|operations|outages|roles|sinks)\.spec/,
  /sessions\.spec.*(idle timeout|by itself)/,
  /jobs\.spec.*(at 390 px|by keyboard|blocks an upgrade)/,
];

// Tests wait for conditions. The timeouts are generous, so that a slow machine doesn't cause failures.
export default defineConfig({
  testDir: 'tests',
  testMatch: '*.spec.ts',
  grepInvert: process.env.UI_TEST_SKIP_LONG ? LONG : undefined,
  snapshotPathTemplate: 'tests/pictures/{arg}{ext}',
  // Each worker has its own cluster. One uses the CPU while the other waits for an election.
  workers: 2,
  fullyParallel: true,
  maxFailures: 5,
  timeout: 300_000,
  expect: { timeout: 60_000 },
  reporter: 'list',
  use: {
    launchOptions: {
      executablePath: process.env.UI_TEST_CHROMIUM ?? '/usr/bin/chromium-headless-shell',
      args: [
        '--disable-gpu',
        '--disable-smooth-scrolling',
        '--disable-lcd-text',
        '--font-render-hinting=none',
        '--disable-skia-runtime-opts',
      ],
      env,
    },
    // This channel drives a stock Firefox over WebDriver BiDi, instead of Playwright's patched build.
    ...(FIREFOX && {
      browserName: 'firefox',
      channel: 'moz-firefox',
      launchOptions: { executablePath: FIREFOX, env },
    }),
    viewport: { width: 1280, height: 800 },
    timezoneId: 'Europe/Berlin',
    actionTimeout: 60_000,
    screenshot: 'only-on-failure',
  },
});
