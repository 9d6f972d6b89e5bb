package directory

// Standing is the former name of StatusChange.
//
// Deprecated: Use [StatusChange].
type Standing = StatusChange

// Look is the former name of AdminAccess.
//
// Deprecated: Use [AdminAccess].
type Look = AdminAccess
