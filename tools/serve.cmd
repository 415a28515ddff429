@rem `npm start` on Windows. See the file "serve" in this directory.
@node --v8-pool-size=0 "%~dp0run.mjs" packages/cli/src/main.ts serve %*
