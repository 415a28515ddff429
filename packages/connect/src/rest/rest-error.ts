// An error response with Kafka Connect's status and message: { "error_code": 404, "message": "Connector shop
// not found" }.

export class RestError extends Error {
  override readonly name = 'RestError';
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}
