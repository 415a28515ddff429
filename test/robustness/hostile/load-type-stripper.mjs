// Loads Node's type stripper before the broker starts.
//
// A broker in a checkout imports some TypeScript modules on first use. If the compile cache lacks one, Node
// first loads its type stripper, which blocks the event loop for 100 to 150 ms. A release is plain
// JavaScript, and never has that pause.
import { stripTypeScriptTypes } from 'node:module';

stripTypeScriptTypes('let loaded: true;');
