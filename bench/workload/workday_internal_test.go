package workload

import "testing"

func TestSearchMultiple_EndsNearTheCapacity(t *testing.T) {
	for _, capacity := range []float64{0.3, 1, 5, 40} {
		highest := 0.0
		err := searchMultiple(1, func(multiple float64) (bool, error) {
			if multiple <= capacity {
				highest = max(highest, multiple)
			}
			return multiple <= capacity, nil
		})
		if err != nil || highest < capacity/1.2 {
			t.Errorf("capacity %v: the highest passing multiple is %v, %v", capacity, highest, err)
		}
	}
}
