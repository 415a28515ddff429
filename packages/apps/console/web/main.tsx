// Starts the page.
import '@mantine/core/styles.css';
import '@mantine/notifications/styles.css';
import '@mantine/spotlight/styles.css';
import 'uplot/dist/uPlot.min.css';
import './shell/global.css';
import { MantineProvider } from '@mantine/core';
import { Notifications } from '@mantine/notifications';
import { QueryClientProvider } from '@tanstack/react-query';
import { createRoot } from 'react-dom/client';
import { queryClient } from './data/api.ts';
import { Shell } from './shell/shell.tsx';
import { resolveCssVariables, STYLE_NONCE, theme } from './shell/theme.ts';

// The library that locks scrolling behind dialogs reads the nonce from this global variable.
Object.assign(globalThis, { __webpack_nonce__: STYLE_NONCE });

createRoot(document.getElementById('root')!).render(
  <MantineProvider
    theme={theme}
    cssVariablesResolver={resolveCssVariables}
    defaultColorScheme="auto"
    getStyleNonce={() => STYLE_NONCE}
  >
    <QueryClientProvider client={queryClient}>
      <Notifications />
      <Shell />
    </QueryClientProvider>
  </MantineProvider>,
);
