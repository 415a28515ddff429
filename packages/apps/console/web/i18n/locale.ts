// The page's language, and the messages of each component in all languages.
//
// Invariant: the type checker rejects a message that is missing in a language.

export type Locale = 'en' | 'ko';

const STORAGE_KEY = 'moldau-locale';

/** The language is constant while the page is loaded, so messages and formats need no subscription. */
export const locale = detectLocale();

function detectLocale(): Locale {
  return (localStorage.getItem(STORAGE_KEY) ?? navigator.language).startsWith('ko') ? 'ko' : 'en';
}

document.documentElement.lang = locale;

/** Stores the language and reloads the page. The URL holds the state of the view. */
export function switchLocale(next: Locale): void {
  localStorage.setItem(STORAGE_KEY, next);
  location.reload();
}

/** Returns the messages in the page's language. A message with parameters is a function. */
export function defineMessages<Messages>(messages: { en: Messages; ko: NoInfer<Messages> }): Messages {
  return messages[locale];
}
