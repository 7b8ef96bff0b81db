# SPDX-License-Identifier: MIT
# The target klock_libpq: PostgreSQL's client library. KLOCK_STATIC_LIBPQ tells whether it is linked statically.
#
# A shared libpq loads Kerberos, LDAP and a second TLS library at each start, so the release and the tests link it
# statically. libpq.a needs two more archives, which Debian 12 has only in postgresql-server-dev-15.
# packaging/fetch-libpq unpacks them below build/ without that package's dependencies.
pkg_check_modules(libpq REQUIRED IMPORTED_TARGET libpq>=14)
add_library(klock_libpq INTERFACE)

set(KLOCK_STATIC_LIBPQ OFF)
if(KLOCK_STATIC OR KLOCK_DEV)
  string(REGEX MATCH "^[0-9]+" major ${libpq_VERSION})
  find_library(pq_static libpq.a HINTS ${libpq_LIBRARY_DIRS})
  get_filename_component(beside ${pq_static} DIRECTORY)
  foreach(name pgcommon_shlib pgport_shlib)
    find_library(${name}_static lib${name}.a NO_DEFAULT_PATH PATHS ${beside} ${beside}/../postgresql/${major}/lib
                                                                   ${PROJECT_SOURCE_DIR}/build/libpq)
  endforeach()
  if(pq_static AND pgcommon_shlib_static AND pgport_shlib_static)
    set(KLOCK_STATIC_LIBPQ ON)
  endif()
endif()

if(KLOCK_STATIC_LIBPQ)
  # In these copies libpq calls the functions of store/postgres/wire/library.cpp in place of three of other libraries.
  # Each archive needs the one before it.
  set(below OpenSSL::SSL)
  foreach(name pgport_shlib pgcommon_shlib pq)
    set(copy ${PROJECT_BINARY_DIR}/lib${name}.a)
    execute_process(COMMAND ${CMAKE_OBJCOPY} --enable-deterministic-archives --redefine-sym getenv=klock_libpq_getenv
                            --redefine-sym getpwuid_r=klock_libpq_getpwuid_r
                            --redefine-sym EVP_sha256=klock_libpq_sha256 ${${name}_static} ${copy}.new
                    COMMAND_ERROR_IS_FATAL ANY)
    file(COPY_FILE ${copy}.new ${copy} ONLY_IF_DIFFERENT)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${${name}_static})
    add_library(libpq::${name} STATIC IMPORTED)
    set_target_properties(libpq::${name} PROPERTIES IMPORTED_LOCATION ${copy} INTERFACE_LINK_LIBRARIES ${below})
    set(below libpq::${name})
  endforeach()
  target_include_directories(klock_libpq INTERFACE ${libpq_INCLUDE_DIRS})
  target_link_libraries(klock_libpq INTERFACE libpq::pq)
elseif(KLOCK_STATIC)
  message(FATAL_ERROR "A static klock needs libpq.a, libpgcommon_shlib.a and libpgport_shlib.a. "
                      "On Debian and Ubuntu, run packaging/fetch-libpq.")
else()
  target_link_libraries(klock_libpq INTERFACE PkgConfig::libpq)
endif()
