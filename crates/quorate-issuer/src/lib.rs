//! Turns OIDC tokens into statements of membership in a group.
