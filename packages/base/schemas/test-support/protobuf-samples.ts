// .proto files that use every part of the language, and files that protoc rejects. Unit tests use them, and
// the `protobuf` part of the `registry` suite gives them to protoc.

/** Valid files by name. Each follows the files that it imports. */
export const VALID_PROTOS: Readonly<Record<string, string>> = {
  'rules.proto': `
    syntax = "proto2";
    package acme.rules;
    import "google/protobuf/descriptor.proto";
    message Range {
      optional int64 min = 1; optional uint64 max = 2; repeated string tags = 3; optional Level level = 4;
      optional Range inner = 5; optional bytes mask = 6; optional float ratio = 7; map<int32, Range> by_id = 8;
      optional group Note = 9 { optional string text = 1; }
      extensions 100 to 199;
    }
    enum Level { LOW = 1; HIGH = 2; }
    extend Range { optional double weight = 100; }
    extend google.protobuf.FieldOptions {
      optional Range range = 50000; repeated sint32 marks = 50001; optional Level level = 50002;
    }
    extend google.protobuf.FileOptions { optional string owner = 50000; }
    extend google.protobuf.MessageOptions { optional bool audited = 50000; }
    extend google.protobuf.OneofOptions { optional bool mandatory = 50000; }
    extend google.protobuf.EnumOptions { optional fixed64 stamp = 50000; }
    extend google.protobuf.EnumValueOptions { optional string label = 50000; }
    extend google.protobuf.ServiceOptions { optional double cost = 50000; }
    extend google.protobuf.MethodOptions { repeated Range limits = 50000; }
    extend google.protobuf.ExtensionRangeOptions { optional int32 team = 50000; }`,
  'public.proto': 'syntax = "proto3"; import public "rules.proto";',
  'order.proto': `
    // A comment
    syntax = 'proto3';
    package acme.shop;
    import "public.proto";
    import "google/protobuf/timestamp.proto";
    import "google/type/money.proto";
    option (rules.owner) = "caf\\u00e9 \\"x\\"" '\\n';
    option optimize_for = SPEED;
    option java_package = "com.acme";
    message Order {
      option (acme.rules.audited) = false;
      reserved 20, 30 to 40, 1000 to max;
      reserved "old";
      message First {}
      map<string, Item> items_by_sku = 9;
      message Second { Order parent = 1; First first = 2; }
      map<sint64, Status> history = 2 [deprecated = true];
      optional string note = 3 [json_name = "remark"];
      oneof payment {
        option (rules.mandatory) = true;
        google.type.Money cash = 5; /* inline */ string card = 4;
      }
      repeated int32 codes = 6 [packed = false, (rules.marks) = -1, (rules.marks) = 0x10];
      .google.protobuf.Timestamp at = 7;
      int64 total = 8 [(rules.range).min = -9223372036854775808, (rules.range).inner.ratio = 0.1,
        (rules.level) = HIGH];
      uint64 count = 012 [jstype = JS_STRING];
      Item.Kind kind = 11 [(rules.range) = { max: 18446744073709551615 tags: ["a", "b"]; inner < level: LOW >
        mask: "\\0\\xff" [acme.rules.weight]: -inf Note { text: "}" } by_id { key: 1 value {} } }];
      optional int32 _under = 12;
    }
    enum Status {
      option allow_alias = true;
      option (rules.stamp) = 18446744073709551615;
      STATUS_UNKNOWN = 0; PAID = 2 [(rules.label) = "paid"]; SETTLED = 2; FAILED = -1;
      reserved -5 to -3, 100 to max; reserved "GONE";
    }
    message Item { enum Kind { KIND_UNKNOWN = 0; } message map { int32 message = 1; } map stream = 1; };
    service Orders {
      option (rules.cost) = 1e-3;
      rpc Watch (stream Order) returns (stream .acme.shop.Item);
      rpc Get (Item) returns (Order) {
        option idempotency_level = NO_SIDE_EFFECTS; option (rules.limits) = { min: 1 }; option (rules.limits) = {};
      }
    }`,
  'legacy.proto': `
    package acme.legacy;
    import "rules.proto";
    message Legacy {
      required int64 id = 1 [default = -9223372036854775808];
      optional bytes data = 2 [default = "\\000\\xff'\\"\\\\"];
      optional string text = 3 [default = "a\\tb" "\\303\\251"];
      optional float ratio = 4 [default = 0.1];
      optional double limit = 5 [default = -inf];
      optional rules.Level level = 6 [default = HIGH];
      optional bool flag = 7 [default = true];
      optional fixed32 mask = 8 [default = 0xFFFFFFFF];
      optional double large = 9 [default = 1e30];
      message Before {}
      repeated group Line = 10 [deprecated = true] { required string sku = 1; }
      oneof choice { group Pick = 11 { optional int32 n = 1; } Before before = 12; }
      repeated sint64 deltas = 13 [packed = true];
      extensions 100 to 199, 500 to max [(rules.team) = 7];
      extend Legacy { optional string nested = 100 [default = ""]; }
    }
    extend Legacy { optional group Extra = 101 { optional int32 n = 1; } repeated int32 more = 102; }
    message Last {}`,
  'edition.proto': `
    edition = "2023";
    package acme.edition;
    option features.field_presence = IMPLICIT;
    message Event {
      reserved old, older;
      int32 id = 1 [features.field_presence = LEGACY_REQUIRED];
      Event parent = 2 [features = { message_encoding: DELIMITED }];
      repeated int32 codes = 3 [features.repeated_field_encoding = EXPANDED];
      map<string, string> labels = 4 [features.utf8_validation = NONE];
      Mode mode = 5 [features.field_presence = EXPLICIT, default = FAST];
    }
    enum Mode { option features.enum_type = CLOSED; FAST = 1; }`,
  'edition2024.proto': `
    edition = "2024";
    package acme.latest;
    export message Outer { local enum Mode { MODE_UNKNOWN = 0; } Mode mode = 1; }
    local message Hidden {}`,
  'scopes.proto': `
    syntax = "proto3";
    package a.b;
    message T {}
    message __proto__ { int32 __proto__ = 1; int32 constructor = 2; }
    message Outer {
      message T { T self = 1; .a.b.T outer = 2; b.T by_package = 3; }
      message Inner { T near = 1; Outer.T qualified = 2; __proto__ T = 3; }
    }`,
};

const proto2 = (body: string): string => `syntax = "proto2"; ${body}`;
const proto3 = (body: string): string => `syntax = "proto3"; ${body}`;

/** Invalid files, each with the expected error. */
export const INVALID_PROTOS: readonly (readonly [text: string, error: RegExp])[] = [
  [proto3('message A {\n  int32 a = 1\n}'), /^Line 3, column 1: Expected ";", but found "}"/],
  [proto3('message A { /* '), /comment that does not end/],
  [proto3('option java_package = "\\q";'), /option java_package of the file is invalid/],
  [proto3('message A { B b = 1; }'), /A.b uses the type "B", which is not a defined/],
  [proto3('package a; message B {} message A { message a {} a.B b = 1; }'), /"a.B", which is not/],
  [proto3('message A {} message A {}'), /A is defined twice/],
  [proto3('message A { int32 a = 1; int32 b = 1; }'), /"a" and the field "b" both use the number 1/],
  [proto3('message A { int32 a = 0; }'), /an integer from 1 to 536870911/],
  [proto3('message A { int32 a = 19000; }'), /reserves the numbers/],
  [proto3('message A { reserved 1 to 5; int32 a = 5; }'), /reserved range and the field "a"/],
  [proto3('message A { reserved "a"; int32 a = 5; }'), /reserved name "a"/],
  [proto3('message A { int32 a_b = 1; int32 aB = 2; }'), /same name in JSON/],
  [proto3('message A { required int32 a = 1; }'), /"required" is not allowed in proto3/],
  [proto3('message A { int32 a = 1 [default = 1]; }'), /default, which proto3/],
  [proto3('message A { extensions 1; }'), /extension range, which proto3/],
  [proto3('message A { string a = 1 [packed = true]; }'), /cannot be packed/],
  [proto3('message A { map<float, int32> a = 1; }'), /key of the map/],
  [proto3('message A { map<int32, int32> a = 1; repeated AEntry b = 2; }'), /another map or group/],
  [proto3('message A { oneof a {} }'), /at least one field/],
  [proto3('message A { oneof a { repeated int32 b = 1; } }'), /cannot have a label/],
  [proto3('message A { int32 a = 1 [(b) = 1]; }'), /option \(b\) of a is not defined/],
  [proto3('message A { int32 a = 1 [deprecated = true, deprecated = true]; }'), /is repeated/],
  [proto3('option features.enum_type = OPEN;'), /require an edition/],
  [proto3('enum E {}'), /at least one value/],
  [proto3('enum E { A = 1; }'), /first value of the enum E must be 0/],
  [proto3('enum E { A = 0; B = 0; }'), /both use the number 0/],
  [proto3('enum E { option allow_alias = true; A = 0; }'), /no aliases/],
  [proto3('enum E { A = 0; } enum F { A = 0; }'), /unique among all enums/],
  [proto3('enum MyE { MY_E_A = 0; A = 1; }'), /same name in JSON or in generated code/],
  [
    proto3('import "google/protobuf/type.proto"; message A { google.protobuf.Any a = 1; }'),
    /Import that file/,
  ],
  [proto3('import "/etc/passwd";'), /"\/etc\/passwd" is not built in/],
  [proto3('import "http://127.0.0.1:1/a.proto";'), /is not built in/],
  [proto3('import "google/type/../../../package.json";'), /is not built in/],
  [proto3(`${'message A { '.repeat(32)}${'}'.repeat(32)}`), /nested more than 31/],
  [proto2('message A { int32 a = 1; }'), /proto2 field needs/],
  [proto2('message A { optional int32 a = 1 [default = 2147483648]; }'), /an integer from/],
  [proto2('enum E { X = 1; } message A { optional E a = 1 [default = Y]; }'), /not a value of E/],
  [proto2('message A { repeated int32 a = 1 [default = 1]; }'), /cannot have a default/],
  [proto2('message A { extensions 1; } extend A { optional int32 b = 2; }'), /not in an extension range/],
  [
    proto2('message A { extensions 1; } extend A { optional int32 b = 1; optional int32 c = 1; }'),
    /both have/,
  ],
  ['edition = "2023"; message A { optional int32 a = 1; }', /"optional" is not allowed/],
  ['edition = "1999";', /edition must be/],
];
