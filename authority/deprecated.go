package authority

// Deprecated: Stores report ReasonLockTimeout.
const ReasonIdentityLockTimeout Reason = "store_identity_lock_timeout"
