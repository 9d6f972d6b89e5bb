package drill

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"fmt"
	"os"
)

// writeExport writes a Slack export whose messages are spread evenly over its users and channels.
func writeExport(file string, messages int) (err error) {
	type object = map[string]any
	const created = 1_600_000_000
	var ids []string
	var people, rooms []object
	for i := range users {
		ids = append(ids, fmt.Sprintf("U%04d", i))
		people = append(people, object{"id": ids[i], "team_id": "T0001", "name": fmt.Sprint("user-", i), "profile": object{}})
	}
	files := map[string][]object{"users.json": people}
	for i := range channels {
		rooms = append(rooms, object{"id": fmt.Sprintf("C%04d", i), "name": fmt.Sprint("channel-", i), "created": created, "members": ids})
	}
	files["channels.json"] = rooms
	for i := range messages {
		name := fmt.Sprintf("channel-%d/2020-09-13.json", i%channels)
		files[name] = append(files[name], object{
			"type": "message", "user": ids[i/channels%users], "text": fmt.Sprint("message ", i), "ts": fmt.Sprintf("%d.000100", created+i),
		})
	}
	out, err := os.Create(file)
	if err != nil {
		return err
	}
	archive := zip.NewWriter(out)
	defer func() { err = errors.Join(err, archive.Close(), out.Close()) }()
	for name, objects := range files {
		entry, err := archive.Create(name)
		if err != nil {
			return err
		}
		if err := json.NewEncoder(entry).Encode(objects); err != nil {
			return err
		}
	}
	return nil
}
