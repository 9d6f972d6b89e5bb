package fault

// Weather is the former name of StreamFaults.
//
// Deprecated: Use [StreamFaults].
type Weather = StreamFaults
