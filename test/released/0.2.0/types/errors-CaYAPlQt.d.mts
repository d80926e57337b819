import { JobKey } from "./time-Ca2RJFko.mjs";
declare abstract class JobsError extends Error {
    abstract readonly code: string;
    constructor(message: string, options?: ErrorOptions);
}
declare class InvalidSubmissionError extends JobsError {
    readonly code = "INVALID_SUBMISSION";
    readonly field: string;
    readonly rule: string;
    constructor(field: string, rule: string, options?: ErrorOptions & {
        readonly got?: unknown;
    });
}
declare class InvalidOptionError extends JobsError {
    readonly code = "INVALID_OPTION";
    readonly option: string;
    readonly rule: string;
    readonly value: unknown;
    constructor(option: string, rule: string, value: unknown);
}
declare class TransactionRequiredError extends JobsError {
    readonly code = "TRANSACTION_REQUIRED";
    constructor(what: string, advice: string);
}
declare class AmbientTransactionError extends JobsError {
    readonly code = "AMBIENT_TRANSACTION";
    readonly operation: string;
    constructor(operation: string, advice: string);
}
declare class TransactionEndedError extends JobsError {
    readonly code = "TRANSACTION_ENDED";
    constructor(why: string);
}
declare class TransactionControlError extends JobsError {
    readonly code = "TRANSACTION_CONTROL";
    readonly call: string;
    constructor(call: string);
}
declare class EntityManagerMismatchError extends JobsError {
    readonly code = "ENTITY_MANAGER_MISMATCH";
    constructor(explanation: string);
}
interface IdentityDifference {
    readonly field: "name" | "version" | "payload" | "queue" | "maxAttempts" | "notBefore";
    readonly stored?: unknown;
    readonly submitted?: unknown;
}
declare class JobIdentityConflictError extends JobsError {
    readonly code = "JOB_IDENTITY_CONFLICT";
    readonly key: JobKey;
    readonly differences: readonly IdentityDifference[];
    constructor(key: JobKey, differences: readonly IdentityDifference[]);
}
declare class ParentNotFoundError extends JobsError {
    readonly code = "PARENT_NOT_FOUND";
    readonly key: JobKey;
    readonly parentId: string;
    constructor(key: JobKey, parentId: string);
}
declare class AttemptMissingError extends JobsError {
    readonly code = "ATTEMPT_MISSING";
    readonly key: JobKey;
    readonly attempt: number;
    constructor(key: JobKey, attempt: number);
}
declare class AttemptSettledError extends JobsError {
    readonly code = "ATTEMPT_SETTLED";
    readonly key: JobKey;
    readonly attempt: number;
    constructor(key: JobKey, attempt: number, operation: string, since: string, options?: ErrorOptions);
}
declare class StaleAttemptError extends JobsError {
    readonly code = "STALE_ATTEMPT";
    readonly key: JobKey;
    readonly attempt: number;
    constructor(key: JobKey, attempt: number);
}
declare class EntitiesNotRegisteredError extends JobsError {
    readonly code = "ENTITIES_NOT_REGISTERED";
    readonly entities: readonly string[];
    constructor(entities: readonly string[]);
}
declare class SchemaMissingError extends JobsError {
    readonly code = "SCHEMA_MISSING";
    constructor(options?: ErrorOptions);
}
declare class UnsupportedDriverError extends JobsError {
    readonly code = "UNSUPPORTED_DRIVER";
    readonly driver: string;
    constructor(driver: string);
}
declare class ConnectionTimeoutError extends JobsError {
    readonly code = "CONNECTION_TIMEOUT";
    constructor(operation: string, options?: ErrorOptions);
}
declare class InsertRefusedError extends JobsError {
    readonly code = "INSERT_REFUSED";
    readonly key: JobKey;
    constructor(key: JobKey);
}
export { AmbientTransactionError, AttemptMissingError, AttemptSettledError, ConnectionTimeoutError, EntitiesNotRegisteredError, EntityManagerMismatchError, IdentityDifference, InsertRefusedError, InvalidOptionError, InvalidSubmissionError, JobIdentityConflictError, JobsError, ParentNotFoundError, SchemaMissingError, StaleAttemptError, TransactionControlError, TransactionEndedError, TransactionRequiredError, UnsupportedDriverError };
