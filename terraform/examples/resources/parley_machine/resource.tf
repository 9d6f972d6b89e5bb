resource "parley_machine" "second" {
  join_token_id = parley_join_token.second.id

  # Name the instance that joins with the token, so that it is destroyed after the removal.
  # depends_on = [aws_instance.second]
}
