"""The command with which tests install npm packages that have no lockfile."""

# npm ignores later releases, so a new release of an indirect dependency cannot fail a test. Move this date to raise a package.
RELEASED_BEFORE = "2027-01-01"
NPM_INSTALL = ("npm", "install", "--ignore-scripts", "--no-audit", "--prefer-offline", f"--before={RELEASED_BEFORE}")
OPENAPI_TYPESCRIPT, TYPESCRIPT = "openapi-typescript@7.13.0", "typescript@5.9.3"
