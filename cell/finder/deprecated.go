package finder

// Asker is the former name of Caller.
//
// Deprecated: Use [Caller].
type Asker = Caller
