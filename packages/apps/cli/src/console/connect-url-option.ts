// The --connect-url option of `moldau serve` and `moldau console`.
//
// Invariant: an error never repeats the URL, because it may contain a password.
import { Option } from 'commander';
import { usageFailure } from '../command/command-failure.ts';

export function connectUrlOption(): Option {
  return new Option(
    '--connect-url <url>',
    "manage this Connect worker's connectors in the console: http[s]://[user:password@]host:port",
  )
    .env('MOLDAU_CONNECT_URL')
    .argParser(httpUrlParser('--connect-url'));
}

/** Commander would repeat the value in the message of an InvalidArgumentError. */
export function httpUrlParser(flag: string): (text: string) => string {
  return (text) => {
    if (/^https?:$/.test(URL.parse(text)?.protocol ?? '')) return text;
    throw usageFailure(`${flag} must be an HTTP or HTTPS URL, such as http://HOST:PORT.`);
  };
}
