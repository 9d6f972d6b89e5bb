package directory

// Standing is the former name of StatusChange.
//
// Deprecated: Use [StatusChange].
type Standing = StatusChange

// Look is the former name of AdminAccess.
//
// Deprecated: Use [AdminAccess].
type Look = AdminAccess

// CheckCurrent calls that method of dir, if it has it.
//
// Deprecated: Use [Directory.CheckCurrent].
func CheckCurrent(dir any, w Workspace) error {
	if d, ok := dir.(interface{ CheckCurrent(w Workspace) error }); ok {
		return d.CheckCurrent(w)
	}
	return nil
}
