// The `google/type/` and `confluent/` files that a schema can import without a reference. Confluent's
// serializers do not register them. The `google/protobuf/` files come from the Protobuf libraries.

const enumText = (name: string, values: string): string =>
  `enum ${name} { ${values
    .split(' ')
    .map((value, number) => `${value} = ${number};`)
    .join(' ')} }`;
/** Returns the text of a message whose fields are numbered from 1. */
const messageText = (name: string, fields: string, rest = ''): string =>
  `message ${name} { ${fields
    .split(', ')
    .map((field, index) => `${field} = ${index + 1};`)
    .join(' ')} ${rest} }`;

/**
 * The definitions in the `google/type/` files (github.com/googleapis/googleapis), by file name. They include
 * only what affects the wire format.
 */
const GOOGLE_TYPES: ReadonlyMap<string, string> = new Map(
  Object.entries({
    calendar_period: enumText(
      'CalendarPeriod',
      'CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR',
    ),
    color: `import "google/protobuf/wrappers.proto"; ${messageText('Color', 'float red, float green, float blue, google.protobuf.FloatValue alpha')}`,
    date: messageText('Date', 'int32 year, int32 month, int32 day'),
    datetime: [
      'import "google/protobuf/duration.proto";',
      messageText(
        'DateTime',
        'int32 year, int32 month, int32 day, int32 hours, int32 minutes, int32 seconds, int32 nanos',
        'oneof time_offset { google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; }',
      ),
      messageText('TimeZone', 'string id, string version'),
    ].join(' '),
    dayofweek: enumText(
      'DayOfWeek',
      'DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY',
    ),
    decimal: messageText('Decimal', 'string value'),
    expr: messageText('Expr', 'string expression, string title, string description, string location'),
    fraction: messageText('Fraction', 'int64 numerator, int64 denominator'),
    interval: `import "google/protobuf/timestamp.proto"; ${messageText('Interval', 'google.protobuf.Timestamp start_time, google.protobuf.Timestamp end_time')}`,
    latlng: messageText('LatLng', 'double latitude, double longitude'),
    localized_text: messageText('LocalizedText', 'string text, string language_code'),
    money: messageText('Money', 'string currency_code, int64 units, int32 nanos'),
    month: enumText(
      'Month',
      'MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER',
    ),
    phone_number: `message PhoneNumber {
    ${messageText('ShortCode', 'string region_code, string number')}
    oneof kind { string e164_number = 1; ShortCode short_code = 2; }
    string extension = 3;
  }`,
    postal_address: messageText(
      'PostalAddress',
      'int32 revision, string region_code, string language_code, string postal_code, string sorting_code, ' +
        'string administrative_area, string locality, string sublocality, repeated string address_lines, ' +
        'repeated string recipients, string organization',
    ),
    quaternion: messageText('Quaternion', 'double x, double y, double z, double w'),
    timeofday: messageText('TimeOfDay', 'int32 hours, int32 minutes, int32 seconds, int32 nanos'),
  }),
);

const META_OPTIONS = Object.entries({
  File: 'file',
  Message: 'message',
  Field: 'field',
  Enum: 'enum',
  EnumValue: 'enum_value',
}).map(([type, name]) => `extend google.protobuf.${type}Options { Meta ${name}_meta = 1088; }`);

/** The files that confluent-kafka-python and confluent-kafka-javascript ship. */
const CONFLUENT_FILES: ReadonlyMap<string, string> = new Map(
  Object.entries({
    'confluent/meta.proto': [
      'package confluent; import "google/protobuf/descriptor.proto";',
      messageText('Meta', 'string doc, map<string,string> params, repeated string tags, repeated Rule rules'),
      messageText('Rule', 'string name, string doc, string expr, string sql'),
      ...META_OPTIONS,
    ].join(' '),
    'confluent/type/decimal.proto': `package confluent.type; ${messageText('Decimal', 'bytes value, uint32 precision, int32 scale')}`,
    'confluent/type/variant.proto': `package confluent.type; ${messageText('Variant', 'bytes metadata, bytes value')}`,
    'confluent/types/decimal.proto': 'import public "confluent/type/decimal.proto";',
  }),
);

/** Returns the text of a built-in file, or undefined if there is none with that import path. */
export function builtInProtoText(path: string): string | undefined {
  const googleType = GOOGLE_TYPES.get(/^google\/type\/(\w+)\.proto$/.exec(path)?.[1] ?? '');
  const body = googleType === undefined ? CONFLUENT_FILES.get(path) : `package google.type; ${googleType}`;
  return body === undefined ? undefined : `syntax = "proto3"; ${body}`;
}
