import svelte from 'eslint-plugin-svelte';
import typescript from 'typescript-eslint';

/** The names under which the API and the UI pass text that is written for people. */
const PROSE = '/^(advice|cause|description|detail|explanation|message|reason|remedy|title|warning)$/';
const MATCHERS = '/^(endsWith|includes|indexOf|lastIndexOf|match|matchAll|replace|search|split|startsWith)$/';

export default [
  { ignores: ['.svelte-kit', 'dist', 'test-results', 'src/lib/api/schema.d.ts'] },
  ...typescript.configs.recommended,
  ...svelte.configs.recommended,
  {
    files: ['**/*.svelte', '**/*.svelte.ts'],
    languageOptions: { parserOptions: { parser: typescript.parser } },
  },
  {
    files: ['src/**/*.ts', 'src/**/*.svelte'],
    rules: {
      'no-restricted-globals': [
        'error',
        { name: 'fetch', message: 'Use request() from lib/api/request.ts.' },
      ],
      'no-restricted-syntax': [
        'error',
        ...[
          `CallExpression[callee.property.name=${MATCHERS}][callee.object.name=${PROSE}]`,
          `CallExpression[callee.property.name=${MATCHERS}][callee.object.property.name=${PROSE}]`,
          `CallExpression[callee.property.name=/^(exec|test)$/][arguments.0.name=${PROSE}]`,
          `CallExpression[callee.property.name=/^(exec|test)$/][arguments.0.property.name=${PROSE}]`,
        ].map((selector) => ({
          selector,
          message: 'The wording of a message may change. Use a code or a field.',
        })),
      ],
    },
  },
  {
    rules: {
      'max-lines': ['error', 500],
      'no-restricted-properties': [
        'error',
        ...['innerHTML', 'outerHTML', 'insertAdjacentHTML'].map((property) => ({
          property,
          message: 'Render text as text, never as HTML.',
        })),
      ],
      'svelte/no-at-html-tags': 'error',
      // Links are API paths under a fixed prefix; src/lib/address.ts builds them.
      'svelte/no-navigation-without-resolve': 'off',
    },
  },
];
