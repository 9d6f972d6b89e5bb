package disk

import (
	"fmt"
	"runtime/debug"
)

// ReadDamaged calls read, and returns a panic or a fault in mapped memory as an error. Some libraries report a damaged
// file that way.
func ReadDamaged(read func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("reading failed: %v", v)
		}
	}()
	return read()
}
