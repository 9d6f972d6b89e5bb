package cellapi

// HeaderAddress is the client's IP address as the edge determined it.
const HeaderAddress = HeaderPrefix + "Address"
