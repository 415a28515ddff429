// The software name and version that the client reports in ApiVersions (KIP-511).

export const CLIENT_SOFTWARE_NAME = 'moldau';
/** Must match package.json. A test checks this. */
export const CLIENT_SOFTWARE_VERSION = '0.1.0';
