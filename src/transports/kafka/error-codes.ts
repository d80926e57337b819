/**
 * The error codes that the transport acts on, with librdkafka's names. The negative ones come from the client, and the
 * others from a broker. The client exports them too, but it is an optional package that loads only at the first connect.
 */
export const errorCodes = {
  ERR__MSG_TIMED_OUT: -192,
  ERR__UNKNOWN_PARTITION: -190,
  ERR__UNKNOWN_TOPIC: -188,
  ERR__INVALID_ARG: -186,
  ERR__ASSIGN_PARTITIONS: -175,
  ERR__STATE: -172,
  ERR__FATAL: -150,
  ERR_NO_ERROR: 0,
  ERR_INVALID_MSG: 2,
  ERR_UNKNOWN_TOPIC_OR_PART: 3,
  ERR_MSG_SIZE_TOO_LARGE: 10,
  ERR_TOPIC_EXCEPTION: 17,
  ERR_RECORD_LIST_TOO_LARGE: 18,
  ERR_TOPIC_AUTHORIZATION_FAILED: 29,
  ERR_GROUP_AUTHORIZATION_FAILED: 30,
  ERR_INVALID_RECORD: 87,
  ERR_UNKNOWN_TOPIC_ID: 100,
};
