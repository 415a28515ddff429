// The colors, fonts and component defaults. Text colors meet WCAG AA contrast in both color schemes.
import { createTheme, type CSSVariablesResolver } from '@mantine/core';

/** Every `<style>` element needs this nonce, because of the content security policy. */
export const STYLE_NONCE = document.querySelector<HTMLElement>('meta[name="style-nonce"]')?.nonce ?? '';

const SANS =
  "'Inter Variable', system-ui, 'Apple SD Gothic Neo', 'Malgun Gothic', 'Noto Sans CJK KR', sans-serif";

export const theme = createTheme({
  fontFamily: SANS,
  fontFamilyMonospace: "ui-monospace, SFMono-Regular, Menlo, Consolas, 'Liberation Mono', monospace",
  headings: {
    fontFamily: SANS,
    fontWeight: '650',
    sizes: { h1: { fontSize: '1.5rem' }, h2: { fontSize: '1rem' }, h3: { fontSize: '0.875rem' } },
  },
  primaryColor: 'river',
  primaryShade: 7,
  defaultRadius: 'md',
  cursorType: 'pointer',
  respectReducedMotion: true,
  // prettier-ignore
  colors: {
    river: ['#eaf4ff', '#d3e7fd', '#a6cdf8', '#78b4f5', '#5aa2f1', '#3890ec', '#1c7de0', '#0b6bcb', '#0a5aab', '#0a498a'],
    dark: ['#e2e6ec', '#c3cad4', '#9ba5b3', '#737e8d', '#323a46', '#272e38', '#1d232c', '#161b22', '#0f1319', '#0a0d11'],
  },
  components: {
    Badge: { defaultProps: { variant: 'light', radius: 'sm', tt: 'none', fw: 600 } },
    Paper: { defaultProps: { withBorder: true } },
    Table: { defaultProps: { verticalSpacing: 8, horizontalSpacing: 'md', tabularNums: true } },
    Tooltip: {
      defaultProps: { events: { hover: true, focus: true, touch: true }, multiline: true, maw: 320 },
    },
  },
});

/** Overrides the default colors that have too little contrast, and defines the colors of charts. */
export const resolveCssVariables: CSSVariablesResolver = () => ({
  variables: { '--mantine-color-red-filled': '#c92a2a' },
  light: {
    '--mantine-color-text': '#1a202b',
    '--mantine-color-dimmed': '#5a6472',
    '--mantine-color-placeholder': '#6b7482',
    '--mantine-color-error': '#c92a2a',
    '--mantine-color-red-filled': '#c92a2a',
    '--mantine-color-red-filled-hover': '#b02525',
    '--mantine-color-red-text': '#c92a2a',
    '--mantine-color-green-text': '#1d7533',
    '--mantine-color-yellow-text': '#8a5300',
    '--mantine-color-red-light-color': '#ad1f1f',
    '--mantine-color-green-light-color': '#1a682d',
    '--mantine-color-yellow-light-color': '#7d4b00',
    '--page-background': '#f6f8fa',
    '--line': '#e2e6eb',
    '--series-1': '#0b6bcb',
    '--series-2': '#0c9273',
    '--series-3': '#c96a06',
    '--series-4': '#8a4fd3',
    '--series-5': '#d03b73',
    '--series-6': '#1aa3c4',
    '--series-7': '#7a9a01',
    '--series-8': '#8c564b',
    '--series-9': '#25307a',
    '--series-10': '#6b7482',
  },
  dark: {
    '--mantine-color-placeholder': '#8c96a4',
    '--mantine-color-error': '#ff8787',
    '--mantine-color-red-filled': '#c92a2a',
    '--mantine-color-red-filled-hover': '#b02525',
    '--page-background': '#0f1319',
    '--line': '#272e38',
    '--series-1': '#5aa2f1',
    '--series-2': '#38d9a9',
    '--series-3': '#ffb454',
    '--series-4': '#b794f6',
    '--series-5': '#f783ac',
    '--series-6': '#99e9f2',
    '--series-7': '#c0eb75',
    '--series-8': '#c49a85',
    '--series-9': '#ff6b57',
    '--series-10': '#9ba5b3',
  },
});
