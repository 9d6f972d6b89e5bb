package scaling_test

import (
	"bytes"
	"encoding/json"
	"image"
	"image/png"
	"path"
	"time"

	"parley/internal/sleep"
	"parley/internal/testkit/testutil"
)

// picture returns an image that is large enough to get a thumbnail.
func picture() string {
	var b bytes.Buffer
	_ = png.Encode(&b, image.NewGray(image.Rect(0, 0, 1000, 1000))) // a buffer accepts every write
	return b.String()
}

// erasureDelay is how long after a deactivation the job starts to erase the user.
const erasureDelay = 15 * time.Second

func awaitErasureDelay(s *site) {
	testutil.Must(s.t, sleep.For(s.t.Context(), time.Until(s.deactivated.Add(erasureDelay))))
}

func saveUpload(s *site) { s.vars["upload"] = path.Base(s.vars["location"]) }

func subscribeToPush(s *site) {
	settings, err := runRoute(s, route("get-notification-settings", "busiest"))
	testutil.Must(s.t, err)
	key, err := extract(settings, "vapid_public_key")
	testutil.Must(s.t, err)
	request, err := json.Marshal(s.push.Subscribe("phone", key).Request())
	testutil.Must(s.t, err)
	s.vars["device"] = string(request)
}
