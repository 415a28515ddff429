// Renders the generated tables of the documentation from the code. Each `…_SECTIONS` object maps the section
// names of one page to their renderers.
import { buildApiVersionsResponse } from '@moldau/broker/handlers/api-versions.ts';
import { allApis } from '@moldau/broker/handlers/all-apis.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { markdownTable } from './replace-section.ts';

/** The supported APIs and versions, taken from the broker's ApiVersions response. */
export const API_SECTIONS: Readonly<Record<string, () => string>> = {
  apis: () => {
    const apis = allApis();
    return markdownTable(
      ['key', 'API', 'versions'],
      buildApiVersionsResponse(apis.values(), ErrorCode.NONE).apiKeys.map(({ apiKey, minVersion, maxVersion }) => [
        String(apiKey),
        (apis.get(apiKey)?.request.name ?? '').replace(/Request$/, ''),
        minVersion === maxVersion ? String(minVersion) : `${minVersion} to ${maxVersion}`,
      ]),
    );
  },
};
