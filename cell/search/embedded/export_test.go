package embedded

import "time"

// StopMerging permanently stops background merges.
func (d *DB) StopMerging() {
	d.stop()
	<-d.stopped
}

// AwaitMerges waits until nothing is left to merge.
func (d *DB) AwaitMerges() {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for d.nextToMerge() != nil {
		d.scheduleMerge()
		<-tick.C
	}
}
