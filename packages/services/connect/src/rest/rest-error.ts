// An error response of the REST API, with the same status and message as in Kafka Connect:
//
//     { "error_code": 404, "message": "Connector shop not found" }

export class RestError extends Error {
  override readonly name = 'RestError';
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}
