// The limits on protocol strings. All lengths are in UTF-8 bytes.
//
// Kafka accepts 32,767 bytes in every field. Requests to Moldau have lower limits, for two reasons:
// - The broker uses names and IDs as keys in Maps. V8 hashes only the length of a string with more than
//   16,383 characters. All such keys of one length collide, so a few thousand of them block the event loop.
// - The broker divides its work by counting array elements, which assumes that an element is small.
//
// Invariants:
// - A key that joins three names or IDs of a request has fewer than 16,384 characters.
// - A field that the broker uses as a key is never exempt.

/** The limits for requests. The broker checks both. The client checks `maxLength` before it sends. */
export const REQUEST_STRING_LIMITS: StringLimits = {
  maxLongBytes: 4 * 1024 * 1024,
  maxLength(field) {
    switch (field) {
      // These have their own limits, which are reported with an error code.
      case 'value':
      case 'committedMetadata':
      case 'subscribedTopicRegex':
      case 'transactionalIdPattern':
        return MAX_STRING_LENGTH;
      // A member ID is a client ID or instance ID with a UUID. A share coordinator key extends a group ID.
      case 'memberId':
      case 'key':
      case 'coordinatorKeys':
        return MAX_NAME_LENGTH + MAX_SUFFIX_LENGTH;
      default:
        return MAX_NAME_LENGTH;
    }
  },
};

/** The limits of the wire format. They apply to responses and stored records. */
export const WIRE_STRING_LIMITS: StringLimits = {
  maxLongBytes: Infinity,
  maxLength: () => MAX_STRING_LENGTH,
};

export interface StringLimits {
  /** The maximum total length of one message's strings that are longer than MAX_SHORT_LENGTH. */
  readonly maxLongBytes: number;
  /** Returns the maximum length of one string in the field. */
  maxLength(field: string): number;
}

export const MAX_STRING_LENGTH = 0x7fff;
/** The maximum length of a name or ID in a request. */
export const MAX_NAME_LENGTH = 4096;
/** Every valid topic name is at most this long. */
export const MAX_SHORT_LENGTH = 255;
const MAX_SUFFIX_LENGTH = 64;
